package telemetry

import (
	"time"

	"github.com/hashicorp/go-metrics"
)

// counter identifies a counter.
type counter int

const (
	udpSent counter = iota
	udpReceived
	tcpAccept
	tcpConnect
	tcpSent
	msgAlive
	msgSuspect
	msgDead
	degradedProbe
	degradedTimeout
	reconnect
	numEmitted // number of the counters above, which are passed to go-metrics

	// The following counters are not passed to go-metrics. The first one is
	// iota-1, because numEmitted is not a counter.
	packetsSent counter = iota - 1
	packetsReceived
	tcpReceived
	probes
	failedProbes
	suspicions
	refutations
	numCounters
)

// counterKeys are the names of the counters in go-metrics. Dashboards depend on
// them.
var counterKeys = [numEmitted][]string{
	udpSent:         {"memberlist", "udp", "sent"},
	udpReceived:     {"memberlist", "udp", "received"},
	tcpAccept:       {"memberlist", "tcp", "accept"},
	tcpConnect:      {"memberlist", "tcp", "connect"},
	tcpSent:         {"memberlist", "tcp", "sent"},
	msgAlive:        {"memberlist", "msg", "alive"},
	msgSuspect:      {"memberlist", "msg", "suspect"},
	msgDead:         {"memberlist", "msg", "dead"},
	degradedProbe:   {"memberlist", "degraded", "probe"},
	degradedTimeout: {"memberlist", "degraded", "timeout"},
	reconnect:       {"memberlist", "reconnect"},
}

// The names of gauges, samples and of the counter of discarded items.
var (
	healthKey     = []string{"memberlist", "health", "score"}
	instancesKey  = []string{"memberlist", "node", "instances"}
	suppressedKey = []string{"memberlist", "node", "suppressed"}
	sizeLocalKey  = []string{"memberlist", "size", "local"}
	sizeRemoteKey = []string{"memberlist", "size", "remote"}
	queueKey      = []string{"memberlist", "queue", "broadcasts"}
	userQueueKey  = []string{"memberlist", "queue", "user_broadcasts"}
	outboxKey     = []string{"memberlist", "queue", "outbox"}
	messagesKey   = []string{"memberlist", "queue", "messages"}
	eventsKey     = []string{"memberlist", "queue", "events"}
	probeKey      = []string{"memberlist", "probeNode"}
	gossipKey     = []string{"memberlist", "gossip"}
	pushPullKey   = []string{"memberlist", "pushPullNode"}
	dropKey       = []string{"memberlist", "drop"}
)

// UDPSent counts a sent packet and its bytes.
func (r *Recorder) UDPSent(bytes int) {
	r.count(packetsSent, 1)
	r.count(udpSent, bytes)
}

// UDPReceived counts a received packet and its bytes.
func (r *Recorder) UDPReceived(bytes int) {
	r.count(packetsReceived, 1)
	r.count(udpReceived, bytes)
}

// TCPSent counts the bytes written to streams.
func (r *Recorder) TCPSent(bytes int) { r.count(tcpSent, bytes) }

// TCPReceived counts the bytes read from streams.
func (r *Recorder) TCPReceived(bytes int) { r.count(tcpReceived, bytes) }

// TCPAccept counts an accepted stream.
func (r *Recorder) TCPAccept() { r.count(tcpAccept, 1) }

// TCPConnect counts a stream that was opened.
func (r *Recorder) TCPConnect() { r.count(tcpConnect, 1) }

// DegradedProbe counts a probe whose timeouts were extended, because the health
// score was above 0.
func (r *Recorder) DegradedProbe() { r.count(degradedProbe, 1) }

// DegradedTimeout counts a suspect that was declared dead with fewer
// confirmations than expected.
func (r *Recorder) DegradedTimeout() { r.count(degradedTimeout, 1) }

// Reconnect counts a push/pull with a failed member that answers again.
func (r *Recorder) Reconnect() { r.count(reconnect, 1) }

// MembershipMessages counts the membership messages in a received packet.
func (r *Recorder) MembershipMessages(alive, suspect, dead int) {
	r.count(msgAlive, alive)
	r.count(msgSuspect, suspect)
	r.count(msgDead, dead)
}

// Health records the health score of the local node.
func (r *Recorder) Health(score int) { r.gauge(healthKey, float32(score), nil) }

// Members records the number of members in a state.
func (r *Recorder) Members(state string, n int) {
	r.gauge(instancesKey, float32(n), &metrics.Label{Name: "node_state", Value: state})
}

// Suppressed records the number of failed members whose return is delayed by
// flap damping.
func (r *Recorder) Suppressed(n int) { r.gauge(suppressedKey, float32(n), nil) }

// SizeLocal records the size of the state sent in a push/pull.
func (r *Recorder) SizeLocal(bytes int) { r.gauge(sizeLocalKey, float32(bytes), nil) }

// SizeRemote records the size of the state received in a push/pull.
func (r *Recorder) SizeRemote(bytes int) { r.sample(sizeRemoteKey, float32(bytes)) }

// QueuedBroadcasts records the number of queued broadcasts.
func (r *Recorder) QueuedBroadcasts(n int) { r.sample(queueKey, float32(n)) }

// QueuedUserBroadcasts records the number of broadcasts in the application's queues.
func (r *Recorder) QueuedUserBroadcasts(n int) { r.gauge(userQueueKey, float32(n), nil) }

// QueuedOutbox records the number of messages that wait in the Outbox.
func (r *Recorder) QueuedOutbox(n int) { r.gauge(outboxKey, float32(n), nil) }

// QueuedMessages records the number of messages that wait for NotifyMsg.
func (r *Recorder) QueuedMessages(n int) { r.gauge(messagesKey, float32(n), nil) }

// QueuedEvents records the number of events that wait for a delegate.
func (r *Recorder) QueuedEvents(n int) { r.gauge(eventsKey, float32(n), nil) }

// Probe records the duration and the result of a probe.
func (r *Recorder) Probe(d time.Duration, ok bool) {
	r.count(probes, 1)
	if !ok {
		r.count(failedProbes, 1)
	}
	r.duration(probeKey, d)
}

// Suspicion counts a suspicion that this node or another one has reported.
func (r *Recorder) Suspicion() { r.count(suspicions, 1) }

// Refutation counts a refutation by the local node.
func (r *Recorder) Refutation() { r.count(refutations, 1) }

// Gossip records the duration of a gossip round.
func (r *Recorder) Gossip(d time.Duration) { r.duration(gossipKey, d) }

// PushPull records the duration of a push/pull.
func (r *Recorder) PushPull(d time.Duration) { r.duration(pushPullKey, d) }
