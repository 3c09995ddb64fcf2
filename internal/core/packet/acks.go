package packet

import (
	"bytes"
	"strings"
	"time"

	"github.com/memberlist/memberlist/internal/core/swim"
	"github.com/memberlist/memberlist/internal/core/wire"
)

const (
	// payloadTimeout is the time that the application has to return the payload
	// for an ack, or the broadcasts for a Carrier. After it, the packet is sent
	// without them, because a late ack would cause a suspicion.
	payloadTimeout = 10 * time.Millisecond
	// ackReserve is the space in a packet that the payload of an ack must leave
	// free. It is needed for label, encryption and checksum. If this node
	// considers the sender of the ping suspect or dead, the packet also
	// contains a suspect or dead message, so that the sender can refute it.
	ackReserve = 2 << 10
	// maxPings is the maximum number of pings that wait for a payload. Normally
	// there are few: each waits for payloadTimeout at most, and a node is
	// pinged about once per second.
	maxPings = 256
)

// ackQueue answers pings. The acks contain a payload from the application.
type ackQueue struct {
	*Endpoint
	payload    func() []byte // calls the application
	maxPayload int           // in bytes
	pings      chan queuedPing
	calls      chan struct{} // holds an element while payload is called, so that calls do not overlap
}

// queuedPing is a copy of a ping that waits for a payload.
type queuedPing struct {
	from     swim.Arrival
	ping     wire.Ping
	deadline time.Time // when the ack is sent without a payload
}

// put queues a ping. It returns false if the ping is for another node, if
// it comes from a watcher, which cannot wait, or if the queue is full. The caller
// must then handle the ping itself, without a payload. put never blocks.
func (q *ackQueue) put(p *wire.Ping, from swim.Arrival) bool {
	if p.Node != "" && p.Node != q.Name || p.Watch {
		return false
	}
	item := queuedPing{from: from, ping: *p, deadline: time.Now().Add(payloadTimeout)}
	item.ping.Node, item.ping.SourceNode = strings.Clone(p.Node), strings.Clone(p.SourceNode)
	item.ping.SourceAddr = bytes.Clone(p.SourceAddr)
	select {
	case q.pings <- item:
		return true
	default:
		q.Metrics.Drop("acks", "payload late")
		return false
	}
}

// run answers the queued pings until the node shuts down.
func (q *ackQueue) run() {
	for {
		select {
		case p := <-q.pings:
			payload := q.getPayload(p.deadline)
			q.engine.Step(func(m *swim.Machine, now time.Time) { m.Ping(now, p.from, &p.ping, payload) })
		case <-q.Calls.Closed():
			return
		}
	}
}

// getPayload returns the payload for an ack. It returns nil if the application
// does not return a payload before the deadline, or if the payload is too
// large.
func (q *ackQueue) getPayload(deadline time.Time) []byte {
	timeout := time.NewTimer(time.Until(deadline))
	defer timeout.Stop()
	result := make(chan []byte, 1)
	for calls := q.calls; ; {
		select {
		case calls <- struct{}{}: // the previous call has returned
			calls = nil
			q.Tasks.Go(func() {
				q.Calls.Do(func() { result <- q.payload() })
				<-q.calls
			})
		case b := <-result:
			if len(b) > q.maxPayload { // such an ack would not arrive, and this node would be suspected
				q.Metrics.Drop("acks", "payload too large")
				return nil
			}
			return b
		case <-timeout.C:
			q.Metrics.Drop("acks", "payload late")
			return nil
		case <-q.Calls.Closed():
			return nil
		}
	}
}
