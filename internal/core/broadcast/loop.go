package broadcast

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/memberlist/memberlist/internal/core/engine"
	"github.com/memberlist/memberlist/internal/core/swim"
	"github.com/memberlist/memberlist/internal/util/task"
	"github.com/memberlist/memberlist/internal/util/telemetry"
)

// maxCarriers is the number of packets that can wait for broadcasts. A node sends
// about two pings and acks per second, so more wait only if GetBroadcasts blocks.
const maxCarriers = 8

// Host is the node that runs a Loop.
type Host struct {
	Tasks       *task.Group // its goroutines
	Calls       *task.Group // its calls to the application; closed when it shuts down
	Metrics     *telemetry.Recorder
	AwaitResume func(closing <-chan struct{}) // blocks while a test has paused it
}

// A Loop runs a Sender on a goroutine of its own, the only one that calls
// GetBroadcasts. So a call that blocks delays only broadcasts, and briefly each
// Carrier. A Loop is safe for concurrent use, and only Flush waits for that goroutine.
type Loop struct {
	host    Host
	sender  *Sender
	port    *port
	start   sync.Once
	ready   sync.Once
	started chan struct{} // closed by Start
	alone   bool          // the latest send has found no member

	// Each holds a token after a call of the method with its name. The goroutine
	// listens only to those that matter, so the others wake nothing.
	shared, polled, received, probed, joined chan struct{}

	polls         atomic.Int64 // calls of Polled that the sender does not know of yet
	wantsCarriers atomic.Bool  // the latest result of Sender.wantsCarriers

	carriers  chan Carrier
	lastSends chan lastSendRequest
}

// NewLoop returns a Loop that does nothing until Start.
func NewLoop(host Host) *Loop {
	token := func() chan struct{} { return make(chan struct{}, 1) }
	return &Loop{
		host: host, port: newPort(), started: make(chan struct{}),
		shared: token(), polled: token(), received: token(), probed: token(), joined: token(),
		carriers: make(chan Carrier, maxCarriers), lastSends: make(chan lastSendRequest),
	}
}

// Start begins to send the broadcasts of the application. Only the first call
// has an effect.
func (l *Loop) Start(o Options, getBroadcasts func(overhead, limit int) [][]byte) {
	l.start.Do(func() {
		l.sender = NewSender(o)
		l.sender.useApp(l.port, func(overhead, limit int) (msgs [][]byte) {
			l.host.Calls.Do(func() { msgs = getBroadcasts(overhead, limit) })
			return msgs
		})
		l.wantsCarriers.Store(l.sender.wantsCarriers())
		close(l.started)
		l.host.Tasks.Go(l.run)
	})
}

func (l *Loop) isStarted() bool {
	select {
	case <-l.started:
		return true
	default:
		return false
	}
}

// Shared is called when Options.Shared has new messages.
func (l *Loop) Shared() { engine.Wake(l.shared) }

// Polled implements Memberlist.PollBroadcasts.
func (l *Loop) Polled() {
	if l.isStarted() {
		l.polls.Add(1)
		engine.Wake(l.polled)
	}
}

// Ready is called when the application learns that the node is ready, and so begins
// to write. A queue can wake the node only after a first send, which would otherwise
// wait for a GossipInterval. A join does not end that wait: in it, the nodes that
// start together join, and get each other's first broadcasts.
func (l *Loop) Ready() {
	if l.isStarted() {
		l.ready.Do(func() { engine.Wake(l.port.wake) })
	}
}

// Received is called when the application has handled a message.
func (l *Loop) Received() { engine.Wake(l.received) }

// Probed is called after each probe. The process is awake then, so an idle node
// looks for messages that no queue has announced.
func (l *Loop) Probed() { engine.Wake(l.probed) }

// Joined is called when a member has joined. A lone node does not poll.
func (l *Loop) Joined() { engine.Wake(l.joined) }

// WantsCarriers reports whether pings and acks should go to Piggyback.
func (l *Loop) WantsCarriers() bool { return l.wantsCarriers.Load() }

// Piggyback sends a carrier with the application's broadcasts. It does not block.
func (l *Loop) Piggyback(c Carrier) {
	select {
	case l.carriers <- c:
	default:
		c.Send(nil)
	}
}

// Repeat sends recent broadcasts again. It does not call the application.
func (l *Loop) Repeat(r swim.Repeat) {
	if l.isStarted() {
		l.sender.repeat(r)
	}
}

// run handles one event after another, until the node shuts down.
func (l *Loop) run() {
	detach := l.port.attach()
	defer detach()
	s, timer := l.sender, time.NewTimer(time.Hour)
	defer timer.Stop()
	for {
		at, scheduled := s.Due()
		if scheduled && !at.After(time.Now()) {
			l.send()
			at, scheduled = s.Due()
		}
		l.wantsCarriers.Store(s.wantsCarriers())
		if timer.Stop(); scheduled && !l.alone {
			timer.Reset(time.Until(at))
		}
		if !l.wait(timer.C) {
			return
		}
	}
}

// wait handles the next event, and returns false if the node shuts down.
func (l *Loop) wait(timer <-chan time.Time) bool {
	s := l.sender
	asleep := s.demand != woken
	select {
	case <-timer:
	case <-only(asleep, l.port.wake):
		s.Wake()
	case <-only(s.sharedAt.IsZero(), l.shared):
		s.WakeShared()
	case <-only(asleep, l.polled):
		s.app.notified(l.polls.Swap(0))
		s.Wake()
	case <-only(s.demand < more && s.app.kind() == runsDry, l.received):
		s.demand = more
	case <-only(s.demand == none && !s.app.needsNoPolls(), l.probed):
		s.Wake()
	case <-only(l.alone, l.joined):
		l.alone = false
		s.postpone(more) // the application first learns of the members
	case c := <-l.carriers:
		s.piggyback(c)
	case request := <-l.lastSends:
		request.result <- s.lastSend(request.hurryUntil)
	case <-l.host.Calls.Closed():
		return false
	}
	return true
}

// only returns c if the condition holds, and otherwise a channel that blocks.
func only(condition bool, c <-chan struct{}) <-chan struct{} {
	if !condition {
		return nil
	}
	return c
}

// send does a send. It answers all notifications so far.
func (l *Loop) send() {
	l.host.AwaitResume(l.host.Calls.Closed())
	begun := time.Now()
	takeToken(l.port.wake)
	takeToken(l.shared)
	takeToken(l.received)
	takeToken(l.probed)
	if takeToken(l.polled) {
		l.sender.app.notified(l.polls.Swap(0))
	}
	sent := l.sender.Send()
	if sent {
		l.host.Metrics.Gossip(time.Since(begun)) // sends take the place of gossip rounds
	}
	l.alone = !sent && l.sender.Members.NumAlive() <= 1
}

func takeToken(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
