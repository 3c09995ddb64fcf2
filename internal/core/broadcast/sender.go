package broadcast

import (
	"math/rand/v2"
	"slices"
	"time"

	"github.com/memberlist/memberlist/internal/core/gossip"
	"github.com/memberlist/memberlist/internal/core/swim"
	"github.com/memberlist/memberlist/internal/util/logging"
)

const (
	// maxPackets limits a send that asks a source until it is dry. It is twice
	// the transmissions of a broadcast among 1,000 members.
	maxPackets = 32
	// GossipInterval/rowsPerInterval is the delay of WakeShared: 2 ms by default.
	rowsPerInterval = 100
	// maxInterval limits GossipInterval and each wait, which prevents overflows.
	maxInterval = 24 * time.Hour
)

// Members knows who receives broadcasts, as swim.Machine does.
type Members interface {
	// Receivers chooses the members for a send.
	Receivers(count int) swim.Receivers
	// Received records which of them have got a packet.
	Received(to []swim.Target)
	// NumAlive returns the number of members, including this node.
	NumAlive() int
}

// Packets sends packets of user messages, as packet.Endpoint does.
type Packets interface {
	// UserRoom returns the number of bytes for messages in a packet.
	UserRoom() int
	// IsSlow reports whether packets to a member wait in the transport.
	IsSlow(to swim.Peer) bool
	// SendBroadcasts sends messages in as many packets as they need.
	SendBroadcasts(to swim.Target, msgs [][]byte)
}

// Options are the settings of a Sender, and what it needs from the node.
type Options struct {
	GossipInterval time.Duration
	GossipNodes    int
	BroadcastRate  int  // in bytes per second; 0 means the default
	PacketSize     int  // Config.UDPBufferSize
	RetransmitMult int  // for queues without settings
	PollsAtProbes  bool // probes are frequent enough to replace the polls of a queue
	GossipsRarely  bool // gossip rounds are disabled, or rarer than probes
	HasZone        bool // broadcasts are kept for Loop.Repeat
	OnlyShared     bool // all broadcasts come from Shared, so the Delegate needs no polls

	Members Members
	Packets Packets
	Large   Large           // nil if large broadcasts are disabled
	Shared  gossip.Supplier // the broadcasts of package cluster, or nil
	Busy    func()          // is called while broadcasts could congest a slow link; may be nil
	Rand    *rand.Rand      // needed only with a Delegate
	Now     func() time.Time
	Log     *logging.Limiter
}

// rates returns the sustained rates of the node.
func (o *Options) rates() rates {
	roundBytes := float64(o.GossipNodes+1) * float64(o.PacketSize) // one more for the packets of probes
	return ratesOf(o.BroadcastRate, roundBytes, o.GossipInterval)
}

// A Sender sends broadcasts when its caller says so. It is not safe for
// concurrent use.
type Sender struct {
	Options
	app    *appSource    // nil until there is a Delegate
	shared *sharedSource // nil without Options.Shared
	recent recentBroadcasts

	pacer    pacer
	meter    meter
	demand   demand    // of the most urgent source
	sentAt   time.Time // of the latest send, even an empty one
	sent     volume    // of the current send
	sharedAt time.Time // when new messages of Options.Shared are due; zero if there are none

	hurriesUntil time.Time // see Sender.preference
}

// NewSender returns a Sender that has nothing to send yet.
func NewSender(o Options) *Sender {
	o.GossipInterval = min(o.GossipInterval, maxInterval)
	s := &Sender{Options: o}
	s.pacer = pacer{interval: o.GossipInterval, began: o.Now(), rates: o.rates()}
	if o.Shared != nil {
		s.shared = &sharedSource{Supplier: o.Shared}
	}
	return s
}

// useApp adds the application as a source.
func (s *Sender) useApp(p *port, getBroadcasts func(overhead, limit int) [][]byte) {
	p.options = &s.Options
	s.app = &appSource{
		Options: &s.Options, getBroadcasts: getBroadcasts, port: p, checker: queueChecker{Options: &s.Options},
		dryness: dryness{interval: s.GossipInterval}, latest: new(call),
	}
	s.postpone(poll)
}

// postpone schedules a send, as if there had just been one.
func (s *Sender) postpone(d demand) { s.demand, s.sentAt = d, s.Now() }

// Wake says that the application may have a new message.
func (s *Sender) Wake() { s.demand = woken }

// WakeShared says that Options.Shared has a new message. It waits for a moment, so
// that changes in a row share a packet, and arrive in their order.
func (s *Sender) WakeShared() {
	if s.sharedAt.IsZero() {
		s.sharedAt = s.Now().Add(s.GossipInterval / rowsPerInterval)
	}
}

// Due returns when Send must be called. ok is false if it need not be.
func (s *Sender) Due() (at time.Time, ok bool) {
	if s.GossipInterval <= 0 || s.GossipNodes <= 0 {
		return at, false
	}
	if s.demand != none {
		at, ok = s.pacer.due(s.demand, s.sentAt), true
	}
	if shared := s.pacer.due(woken, s.sharedAt); !s.sharedAt.IsZero() && (!ok || shared.Before(at)) {
		return shared, true
	}
	return at, ok
}

// Send does one send. It returns false if nobody would receive it.
func (s *Sender) Send() bool { return s.send(!leaving) }

// leaving is the argument of send for the last sends of a node.
const leaving = true

func (s *Sender) send(leaves bool) bool {
	to := s.receivers()
	s.sentAt, s.sent, s.demand, s.sharedAt = s.Now(), volume{}, none, time.Time{}
	if len(to.Members) == 0 {
		s.demand = poll
		return false
	}
	if s.shared != nil && s.shared.Waiting() {
		s.sendFrom(s.shared, to)
		s.demand, s.sent.isOrdered = s.shared.demand(), s.sent.packets > 0
	}
	if s.app != nil {
		s.demand = max(s.demand, s.sendFromApp(to, leaves))
	}
	if leaves {
		s.pacer.spendBytes(s.sentAt, s.sent.bytes)
	} else {
		s.pacer.spend(s.sentAt, s.sent, s.demand == backlog)
	}
	if s.meter.add(s.sentAt, s.sent.bytes) && s.Busy != nil {
		s.Busy()
	}
	return true
}

// sendFromApp sends the application's messages, and returns its demand.
func (s *Sender) sendFromApp(to swim.Receivers, leaves bool) demand {
	s.app.beginSend()
	s.sendFrom(s.app, to)
	for s.app.needsMoreCalls() || leaves && s.app.rest() == onePacket {
		if to = s.receivers(); len(to.Members) == 0 || s.sent.packets >= maxPackets {
			break
		}
		s.sendFrom(s.app, to)
	}
	d := s.app.demand()
	if !s.sendLarge() {
		d = max(d, more)
	}
	return d
}

// receivers returns the members for a send. One more than in a gossip round
// leaves fewer to the retransmissions. An endless source keeps the pace of gossip
// rounds. Members whose packets wait in the transport are left out.
//
// Members come in turn. But an unseen queue may go through its backlog in turn
// too, and all copies of a message would then go to the same member. So they are
// shuffled for such a backlog.
func (s *Sender) receivers() swim.Receivers {
	to := s.Members.Receivers(s.GossipNodes + 1)
	if s.demand == poll && s.app != nil && s.app.kind() == endless {
		to.Members, to.Spare = to.Members[:min(len(to.Members), s.GossipNodes)], 0
	}
	if s.app != nil && s.app.dryness.hasBacklog() {
		s.Rand.Shuffle(len(to.Members), func(i, j int) { to.Members[i], to.Members[j] = to.Members[j], to.Members[i] })
	}
	isSlow := func(t swim.Target) bool { return s.Packets.IsSlow(t.Peer) }
	to.Members, to.Ring = slices.DeleteFunc(to.Members, isSlow), slices.DeleteFunc(to.Ring, isSlow)
	return to
}

// sendFrom sends a packet for each member, until the source is dry. A packet of
// new messages goes to the successor, which then takes the place of a member.
func (s *Sender) sendFrom(src source, to swim.Receivers) {
	var got []swim.Target
	var common [][]byte // the messages that all of them have got
	left := slices.Clone(to.Members)
	for len(left) > 0 {
		first := len(got) == 0
		c := src.take(s.Packets.UserRoom(), s.preference(first, to.Few))
		if len(c.msgs) > 0 {
			receiver := s.write(c, to.Ring, left[0])
			got, left = append(got, receiver), without(left, receiver)
			if c.filled && c.newBytes() > 0 { // each call may queue its status anew, and the successor would get all
				to.Ring = nil
			}
		}
		if to.Few && !s.hurries() {
			s.sent.newBytes += c.newBytes()
		}
		if to.Spare > 0 {
			common = intersect(common, c.msgs, first)
		}
		if src.isDry() {
			break
		}
	}
	if len(got) > 0 {
		s.Members.Received(got)
		s.leaveOut(src, common, to)
	}
}

// preference returns which messages a packet of a send should have.
//
// The first packet's messages are repeated in the others, even if new ones wait.
// So each message reaches several different members at once, and a burst neither
// floods the successor nor depends on it. Among few members, the successor gets
// retransmissions too, because there is nobody else to get them.
//
// A node that hurries to leave has no time for that, and first sends each message
// once. A successor that has failed undetected then gets most of them.
func (s *Sender) preference(first, few bool) (p Preference) {
	if first && !few || s.hurries() {
		p |= PreferNew
	}
	if !first {
		p |= PreferLatest
	}
	return p
}

func (s *Sender) hurries() bool { return s.sentAt.Before(s.hurriesUntil) }

// write sends the messages of a call to the ring if they are new, and otherwise
// to the given member. It returns the receiver, or the last one on the ring.
func (s *Sender) write(c *call, ring []swim.Target, member swim.Target) swim.Target {
	if c.newBytes() == 0 || len(ring) == 0 {
		ring = []swim.Target{member}
	}
	msgs := s.divertLarge(c.msgs)
	for _, to := range ring {
		s.writeTo(to, msgs)
	}
	if c.isKept {
		s.recent.add(msgs, s.Now())
	}
	return ring[len(ring)-1]
}

// writeTo sends messages to a member, and counts them.
func (s *Sender) writeTo(to swim.Target, msgs [][]byte) {
	s.Packets.SendBroadcasts(to, msgs)
	s.sent.packets += min(1, len(msgs))
	for _, msg := range msgs {
		s.sent.bytes += len(msg) + overhead
	}
}

// without removes a member from the targets, or the last one if it is not among
// them.
func without(targets []swim.Target, member swim.Target) []swim.Target {
	if i := slices.Index(targets, member); i >= 0 {
		return slices.Delete(targets, i, i+1)
	}
	return targets[:len(targets)-1]
}
