// Package packet sends and receives packets: UDP datagrams, or the packets of a
// custom transport.
//
// Calls to the application or to a custom transport may block. Each kind of
// call has its own queue and goroutine, so that a blocked call never delays
// failure detection.
package packet

import (
	"errors"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/memberlist/memberlist/internal/core/engine"
	"github.com/memberlist/memberlist/internal/core/gossip"
	"github.com/memberlist/memberlist/internal/core/swim"
	"github.com/memberlist/memberlist/internal/core/wire"
	"github.com/memberlist/memberlist/internal/util/logging"
	"github.com/memberlist/memberlist/internal/util/task"
	"github.com/memberlist/memberlist/internal/util/telemetry"
)

// MaxSize is the largest payload of a UDP datagram over IPv4.
const MaxSize = 65507

// ErrTooLarge is returned for a message that is too large for a packet.
var ErrTooLarge = errors.New("message too large for a packet")

// Writer sends packets.
type Writer interface {
	// WritePacket sends a packet. It may block and may keep b, unless
	// Options.Direct is set. An error means that the packet was not sent.
	WritePacket(b []byte, to swim.Peer) error
}

// App is the application. Its methods may block; each is called on its own
// goroutine.
type App interface {
	// GetBroadcasts returns user messages to send, with a total size of at most
	// limit bytes. The size of each message is its length plus overhead.
	GetBroadcasts(overhead, limit int) [][]byte
	// NotifyMsg handles a received message, which belongs to the application.
	NotifyMsg(msg []byte)
}

// LargeBroadcasts sends broadcasts that are too large for a packet.
type LargeBroadcasts interface {
	// Broadcast sends a message to all members. It does not block.
	Broadcast(msg []byte)
	// MaxLength returns the length of the longest broadcast.
	MaxLength() int
	// Busy reports whether too many broadcasts are being sent. No more should
	// then be taken from the application.
	Busy() bool
	// Pending returns the number and total size of the broadcasts that are
	// being sent.
	Pending() (messages, size int)
}

// Options are the settings of an Endpoint.
type Options struct {
	Name        string // of the local node
	Label       string
	Size        int  // maximum size to which broadcasts fill a packet, including all headers
	SealVersion byte // version of the encryption format
	Encrypt     bool // encrypt if there are keys
	Compress    bool
	Algorithm   wire.Algorithm // compression algorithm
	QueueDepth  int            // maximum number of messages that wait for the application
	Piggyback   bool           // pings and acks carry user broadcasts, too
	HasZone     bool           // user broadcasts are kept for Endpoint.Repeat
	Keyring     bool           // keys may be added later
	Keys        func() []*wire.Key

	Opener         wire.Opener // decodes received packets; each Receiver uses a copy
	TrustPlaintext bool        // senders of unencrypted packets count as authenticated; see swim.Arrival

	Writer Writer
	// Direct means that Writer neither blocks nor keeps packets.
	Direct bool

	Tasks   *task.Group // goroutines of the node
	Calls   *task.Group // calls to the application; closed when the node shuts down
	Log     *logging.Limiter
	Metrics *telemetry.Recorder

	Admission engine.Admission
	Large     LargeBroadcasts // nil if large broadcasts are disabled
	// Pinged is called for each packet with a ping for the local node, or with an
	// indirect ping for another one. member is the name of its sender, and refers
	// to the packet.
	Pinged func(member string, from netip.AddrPort)
	// Refused is called for an invalid packet or message.
	Refused func(from netip.AddrPort, err error)
	// Undelivered is called for each packet with user messages while there is
	// no App.
	Undelivered func()
}

// Endpoint sends and receives packets. It is safe for concurrent use.
type Endpoint struct {
	Options

	// Shared supplies the broadcasts of package cluster, or is nil. It is set
	// before StartApp. Unlike the App, it is asked only for packets that are
	// sent at once, and never for large broadcasts.
	Shared gossip.Supplier

	engine      *engine.Engine // runs the protocol
	prefetched  *prefetched    // user messages for the next protocol packet, such as a ping
	sendQueue   *sendQueue     // if Direct is set, only for peers without an IP address
	sent        sentBroadcasts // empty unless HasZone is set
	hasReceived atomic.Bool    // a packet has arrived
	buffers     sync.Pool      // of *buffer

	mu     sync.Mutex // held by updateQueues
	queues atomic.Pointer[queues]
}

// New returns an Endpoint. Connect must be called before the Endpoint is used.
func New(o Options) *Endpoint {
	e := &Endpoint{Options: o, prefetched: &prefetched{requests: make(chan swim.Target, 1)}}
	e.queues.Store(new(queues))
	e.sendQueue = &sendQueue{writer: o.Writer, tasks: o.Tasks, log: o.Log, metrics: o.Metrics, destinations: make(map[swim.Peer]*destination)}
	return e
}

// Connect sets the engine, which handles the received messages.
func (e *Endpoint) Connect(eng *engine.Engine) {
	e.engine = eng
	e.sendQueue.isMember = eng.IsMember
}

// queues are the queues for calls that may block. Each is nil until it is
// started.
type queues struct {
	app       *userBroadcasts // calls App.GetBroadcasts
	admission *aliveQueue     // calls Admission.Admit
	acks      *ackQueue       // calls the function passed to StartAckPayloads
}

// StartApp starts to exchange user messages with the application.
func (e *Endpoint) StartApp(app App) {
	e.updateQueues(func(q *queues) {
		if q.app == nil {
			u := &userBroadcasts{
				Endpoint: e, app: app, sender: &Sender{newMessages: make(chan struct{}, 1), checker: queueChecker{endpoint: e}},
				sends: make(chan userSend, 1), rounds: make(chan []swim.Packet), lastSends: make(chan lastSendRequest),
			}
			q.app = u
			e.Tasks.Go(func() { u.sender.run(u.run) })
			e.Tasks.Go(func() {
				e.engine.Inbox.DeliverMessages(e.Calls.Closed(), func(msg []byte) {
					e.Calls.Do(func() { app.NotifyMsg(msg) })
					if !u.onlyQueues() { // a queue says itself if there is news, and most messages are duplicates
						engine.Wake(u.sender.newMessages)
					}
				})
			})
		}
	})
}

// StartAdmission starts to call Admission.Admit, which may block, for each
// alive message.
func (e *Endpoint) StartAdmission() {
	e.updateQueues(func(q *queues) {
		if q.admission == nil {
			q.admission = newAliveQueue(e)
			e.Tasks.Go(q.admission.run)
		}
	})
}

// StartAckPayloads starts to call payload for each received ping. The result is
// sent in the ack.
func (e *Endpoint) StartAckPayloads(payload func() []byte) {
	e.updateQueues(func(q *queues) {
		if q.acks == nil {
			q.acks = &ackQueue{Endpoint: e, payload: payload, maxPayload: e.maxSize() - ackReserve, pings: make(chan queuedPing, maxPings), calls: make(chan struct{}, 1)}
			e.Tasks.Go(q.acks.run)
		}
	})
}

// updateQueues replaces e.queues by a copy that f has modified.
func (e *Endpoint) updateQueues(f func(*queues)) {
	e.mu.Lock()
	defer e.mu.Unlock()
	q := *e.queues.Load()
	f(&q)
	e.queues.Store(&q)
}

// Flush waits until the queued packets have been written. It returns early when
// acked or timeout is closed. acked is closed when enough members have
// acknowledged that this node leaves.
func (e *Endpoint) Flush(acked, timeout <-chan struct{}) {
	e.sendQueue.flush(acked, timeout)
}

// recordWriteError counts and logs a packet that could not be written.
func recordWriteError(err error, m *telemetry.Recorder, log *logging.Limiter) {
	if errors.Is(err, net.ErrClosed) {
		return // the node shuts down
	}
	m.Drop("packet", "write failed")
	log.Warn("write failed", "could not send a packet", logging.Error(err))
}

// PollBroadcasts notifies the node of new user messages, so that it calls
// GetBroadcasts soon. After the first notification, the node no longer calls
// GetBroadcasts in each gossip round. PollBroadcasts never blocks.
func (e *Endpoint) PollBroadcasts() {
	if u := e.queues.Load().app; u != nil {
		u.appNotifies.Store(true)
		engine.Wake(u.sender.newMessages)
	}
}

// NotifyBroadcasts is called when Shared has new messages. Unlike PollBroadcasts,
// it does not end the calls of GetBroadcasts in gossip rounds.
func (e *Endpoint) NotifyBroadcasts() {
	if u := e.queues.Load().app; u != nil {
		engine.Wake(u.sender.newMessages)
	}
}

// MessageHandled is called when the application has handled a user message from
// a stream. The application may have queued a broadcast, so the node calls
// GetBroadcasts soon.
func (e *Endpoint) MessageHandled() {
	if u := e.queues.Load().app; u != nil {
		engine.Wake(u.sender.newMessages)
	}
}

// SendUserBroadcasts sends user messages to out.User. It does not wait for the
// application.
func (e *Endpoint) SendUserBroadcasts(out *swim.Output) {
	u := e.queues.Load().app
	if u == nil {
		return
	}
	request := userSend{targets: slices.Clone(out.User), spare: out.UserSpare, few: out.UserFew}
	for {
		select {
		case u.sends <- request:
			return
		default:
		}
		select { // remove older targets that still wait
		case <-u.sends:
		default:
		}
	}
}

// GossipRound sends the packets of a gossip round, and adds user messages to
// them. It does not wait for the application.
func (e *Endpoint) GossipRound(packets []swim.Packet) {
	if u := e.queues.Load().app; u != nil && u.tryRound(packets) {
		return // the goroutine that calls GetBroadcasts does this round
	}
	begun := time.Now()
	for i := range packets {
		e.gossip(&packets[i], nil)
	}
	e.Metrics.Gossip(time.Since(begun))
}
