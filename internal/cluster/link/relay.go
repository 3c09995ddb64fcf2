package link

// This file reaches a member over a broken link. The membership protocol keeps
// such a member alive, because it answers the pings of others, so its keys and
// its reports would be out of reach for good.
//
// While the member misses pings, an inquiry also sends it an echo through each
// relay. A member that gets an echo, or the reply, sends all messages for the
// other end through that relay. This ends when the other end answers directly, or
// the echoes stop. A relay forwards only over a link that works.
//
// Both ends could report that they are not ready instead. But callers inside the
// process ignore readiness, and no key could move to either end, because a handoff
// needs the reports of all owners. Only the voters of a KV relay, so other clusters
// send nothing extra to a member that has failed. See TestBrokenLinkFailsNoCall.

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/field"
	"github.com/memberlist/memberlist/internal/cluster/protocol"
	"github.com/memberlist/memberlist/internal/core/wire"
)

const (
	// echoAfter is the number of missed pings before the first echo. So the relay
	// is known before a call's retry takes a stream, where it would be stuck.
	echoAfter = checkPings / 2
	// echoTTL is how long an echo shows that a relay works. It outlasts the loss
	// of several.
	echoTTL = 3 * time.Second
	// maxRelayWait is how long a message that is not Ordered may wait at a relay.
	// Its sender does not see that queue, and retries.
	maxRelayWait = 3 * time.Second
)

// The flags of a relayed message. The bits below them have its Need.
const (
	flagPlain   = 1 << 6
	flagOrdered = 1 << 7
)

// ErrRelayed is passed to Message.Done if a relay has acknowledged the message.
// It has probably reached its member, too.
var ErrRelayed = errors.New("only a relay has acknowledged the message")

var errInvalidRelay = errors.New("invalid message for a relay")

// detour is the way to a member over a relay. The zero value is none.
type detour struct {
	relay   string
	heardAt time.Time // of the latest echo through it
	askedAt time.Time // when this node has last sent echoes
}

// AddRelays names members that may forward the messages of this node. Both ends
// of a broken link must have named the relay.
func (l *Link) AddRelays(names []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.relays = slices.Compact(slices.Sorted(slices.Values(slices.Concat(l.relays, names))))
}

// hasEcho reports whether a relay has recently brought an echo.
func (d *detour) hasEcho() bool { return d.relay != "" && time.Since(d.heardAt) < echoTTL }

// isDirect reports whether a member is listed, and answers without a relay.
func (p *peer) isDirect() bool { return p != nil && p.status == answering && !p.detour.hasEcho() }

// isRelayed reports whether the messages for a member take a relay. l.mu is held.
func (l *Link) isRelayed(p *peer) bool {
	return p.detour.hasEcho() && l.find(p.detour.relay).isDirect()
}

// through returns the message that brings m to its member through a relay.
func (m Message) through(relay string) Message {
	flags := byte(m.Need)
	if m.Plain {
		flags |= flagPlain
	}
	if m.Ordered {
		flags |= flagOrdered
	}
	head := field.AppendString(append([]byte(wire.SharedDataPrefix), protocol.KindRelay, flags), m.To)
	wrap := func(data []byte) []byte { return slices.Concat(head, data[len(wire.SharedDataPrefix):]) }
	outer := Message{To: relay, Data: wrap(m.Data), Need: m.Need, Plain: m.Plain, Ordered: m.Ordered, Obsolete: m.Obsolete, Late: m.Late}
	if m.Refresh != nil {
		outer.Refresh = func() []byte { return wrap(m.Refresh()) }
	}
	if m.Done != nil {
		outer.Done = func(err error) { m.Done(cmp.Or(err, ErrRelayed)) }
	}
	return outer
}

// sendEcho asks a member whether a relay connects it with this node, or replies.
// l.mu is not held.
func (l *Link) sendEcho(to, relay string, isReply bool) {
	data := append([]byte(wire.SharedDataPrefix), protocol.KindEcho, 0)
	if isReply {
		data[len(data)-1] = 1
	}
	data = field.AppendString(field.AppendString(data, l.opts.Self), relay)
	l.Send(Message{To: to, Data: data, Plain: true}.through(relay))
}

// searchRelay is called with each ping of an inquiry. l.mu is held.
func (l *Link) searchRelay(p *peer, q *inquiry) {
	isInDoubt := p.status != answering || q.missed >= echoAfter && !q.hasAck
	if !isInDoubt || time.Since(p.detour.askedAt) < askPause {
		return
	}
	p.detour.askedAt = time.Now()
	for _, name := range l.relays {
		if relay := l.find(name); relay != p && relay.isDirect() {
			l.spawn(func() { l.sendEcho(q.to.Name, name, false) })
		}
	}
}

// IsMessage reports whether what follows wire.SharedDataPrefix is for Link.Receive.
func IsMessage(msg []byte) bool {
	return len(msg) > 0 && (msg[0] == protocol.KindRelay || msg[0] == protocol.KindEcho)
}

// Receive handles a message for which IsMessage is true. It returns an error if
// that is invalid.
func (l *Link) Receive(msg []byte) error {
	r := field.NewReader(msg[1:])
	flags, name := r.Byte(), r.String(field.NoLimit)
	if msg[0] == protocol.KindRelay {
		return l.forward(name, flags, r.Rest())
	}
	relay := r.String(field.NoLimit)
	if r.Failed() {
		return errInvalidRelay
	}
	if isReply := flags != 0; l.noteEcho(name, relay) && !isReply {
		l.sendEcho(name, relay, true)
	}
	return nil
}

// forward sends a message of another member. It ignores this node's own detour: the
// echoes of a slow member reach all relays, so they may have chosen each other.
func (l *Link) forward(to string, flags byte, body []byte) error {
	m := Message{To: to, Need: Need(flags &^ (flagPlain | flagOrdered)), Plain: flags&flagPlain != 0, Ordered: flags&flagOrdered != 0}
	if len(body) == 0 || body[0] == protocol.KindRelay || m.Need > Spare {
		return errInvalidRelay
	}
	if m.Need == Spare { // its sender has paid for it
		m.Need = Cheap
	}
	if since := time.Now(); !m.Ordered {
		m.Obsolete = func() bool { return time.Since(since) > maxRelayWait }
	}
	isAnswering := func(p *peer) bool { return p != nil && p.status == answering }
	if l.Answers(to) && l.memberIs(to, isAnswering) { // Answers asks a silent member again
		m.Data = append([]byte(wire.SharedDataPrefix), body...)
		l.send(m, false)
	}
	return nil
}

// noteEcho records that a relay has brought an echo, and reports whether this
// node may use that relay. It keeps one that works, so messages stay in order.
func (l *Link) noteEcho(from, relay string) (isUsable bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	p := l.find(from)
	if p == nil || from == relay || !slices.Contains(l.relays, relay) || !l.find(relay).isDirect() {
		return false
	}
	if relay == p.detour.relay || !l.isRelayed(p) {
		p.detour.relay, p.detour.heardAt = relay, time.Now()
	}
	l.askAfter(p, askPause) // an ack ends the detour
	return true
}
