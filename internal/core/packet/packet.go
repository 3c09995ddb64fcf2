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
	"sync"
	"sync/atomic"

	"github.com/memberlist/memberlist/internal/core/engine"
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
	Keyring     bool           // keys may be added later
	Keys        func() []*wire.Key

	Opener         wire.Opener // decodes received packets; each Receiver uses a copy
	TrustPlaintext bool        // senders of unencrypted packets count as authenticated; see swim.Arrival

	Writer Writer
	// Direct means that Writer neither blocks nor keeps packets.
	Direct bool
	// DetectTCP enables Endpoint.OverTCP.
	DetectTCP bool

	Tasks   *task.Group // goroutines of the node
	Calls   *task.Group // calls to the application; closed when the node shuts down
	Log     *logging.Limiter
	Metrics *telemetry.Recorder

	Admission engine.Admission
	// While WantsCarriers returns true, Piggyback gets each ping and ack that may
	// carry user broadcasts, and sends it. They must not block, and may both be nil.
	WantsCarriers func() bool
	Piggyback     func(*Carrier)
	// Pinged is called for each packet with a ping for the local node, or with an
	// indirect ping for another one. member is the name of its sender, and refers
	// to the packet.
	Pinged func(member string, from netip.AddrPort)
	// Refused is called for an invalid packet or message.
	Refused func(from netip.AddrPort, err error)
	// Undelivered is called for each packet with user messages before
	// StartMessages.
	Undelivered func()
	// Marked is called with the user messages of a packet from SendToAll, before
	// they are delivered. They refer to the packet. It may be nil.
	Marked func(msgs [][]byte)
}

// Endpoint sends and receives packets. It is safe for concurrent use.
type Endpoint struct {
	Options

	engine    *engine.Engine // runs the protocol
	sendQueue *sendQueue     // if Direct is set, only for peers without an IP address
	arrivals  atomic.Int32   // how packets have arrived: see noteArrival
	buffers   sync.Pool      // of *buffer

	mu     sync.Mutex // held by updateQueues
	queues atomic.Pointer[queues]
}

// New returns an Endpoint. Connect must be called before the Endpoint is used.
func New(o Options) *Endpoint {
	e := &Endpoint{Options: o}
	e.queues.Store(new(queues))
	e.sendQueue = &sendQueue{writer: o.Writer, tasks: o.Tasks, log: o.Log, metrics: o.Metrics, destinations: make(map[swim.Peer]*destination)}
	return e
}

// Connect sets the engine, which handles the received messages.
func (e *Endpoint) Connect(eng *engine.Engine) {
	e.engine = eng
	e.sendQueue.isMember, e.sendQueue.overTCP = eng.IsMember, e.OverTCP
}

// queues are the queues for calls that may block. Each is zero until it is
// started.
type queues struct {
	messages  bool        // user messages are delivered from engine.Inbox
	admission *aliveQueue // calls Admission.Admit
	acks      *ackQueue   // calls the function passed to StartAckPayloads
}

// StartMessages starts to call deliver, which may block, for each user message.
// The message belongs to deliver.
func (e *Endpoint) StartMessages(deliver func(msg []byte)) {
	e.updateQueues(func(q *queues) {
		if !q.messages {
			q.messages = true
			e.Tasks.Go(func() { e.engine.Inbox.DeliverMessages(e.Calls.Closed(), deliver) })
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
