package bulk

// With zones, the first sender of a large broadcast sends one copy to each other
// zone, and the members forward it inside of their zones. The last bytes of the
// identifier tell them so.
//
// The receiver of such a copy may fail, or be too busy to forward it. So it
// sends a receipt when another member of its zone has accepted the message.
// Without a receipt, the zone gets a second copy. The zone misses the message
// if the second receiver or the first sender fails too.

import (
	"context"
	"encoding/binary"
	"slices"
	"sync"
	"time"

	"github.com/memberlist/memberlist/internal/core/swim"
)

// route is the end of an identifier. Any value but these means that members
// forward the message without regard to zones.
type route [4]byte

var (
	// byZones means that the first sender serves all zones.
	byZones = route{0xf1, 'z', 'o', 'n'}
	// detour means that it could not reach one of them. The message is
	// forwarded again, without regard to zones.
	detour = route{0xf1, 'd', 'e', 't'}
	// entering is byZones for the first copy to a zone, which asks for a receipt.
	entering = route{0xf1, 'e', 'n', 't'}
	// receipt answers such a copy. The name of its sender replaces the message.
	receipt = route{0xf1, 'r', 'c', 'p'}
)

// maxZones limits the copies that the first sender sends. With more zones, or
// fewer than two members per zone on average, a message is forwarded without
// regard to them. The largest regions of cloud providers have far fewer.
const maxZones = 32

func (i id) route() route { return route(i[len(i)-len(route{}):]) }

func (i id) with(r route) id {
	copy(i[len(i)-len(r):], r[:])
	return i
}

// from returns the identifier with a hash of the name of the first sender before
// the route. The name itself would make the header longer than HeaderSize.
func (i id) from(sender string) id {
	const kept = 8 // bytes that identify the message
	binary.BigEndian.PutUint32(i[kept:], uint32(position(sender, id{})))
	return i
}

// firstSender returns the member whose hash the identifier contains. ok is false
// unless there is exactly one: a member that expects no receipt might pass it to
// its application.
func (i id) firstSender(members []swim.Peer) (sender swim.Peer, ok bool) {
	found := 0
	for _, p := range members {
		if i.from(p.Name) == i {
			sender = p
			found++
		}
	}
	return sender, found == 1
}

// zones are the living members by zone. Those without one have the zone "".
type zones struct {
	own     string // "" if this node does not use zones
	members map[string][]swim.Peer
}

func (b *Broadcaster) zones() (z zones) {
	if b.Zones != nil {
		z.own, z.members = b.Zones()
	}
	return z
}

// worthwhile reports whether a new message should be sent by zones. It is not if
// the first sender would have to send it to most members itself.
func (z zones) worthwhile() bool {
	n := 0
	for _, members := range z.members {
		n += len(members)
	}
	return z.own != "" && len(z.members) <= min(maxZones, n/2)
}

// spreadInZone forwards a message inside of our zone. Members without a zone
// receive it from those that would send it to them without zones.
func (t *transfer) spreadInZone(z zones) {
	t.spread(z.members[z.own], nil)
	if zoneless := z.members[""]; len(zoneless) > 0 {
		t.spread(t.Members(), func(p swim.Peer) bool { return !slices.Contains(zoneless, p) })
	}
}

// cross sends a message to each other zone. failed is called for each zone in
// which no member accepts it.
func (t *transfer) cross(z zones, msg []byte, failed func()) {
	first, err := t.Frame(pack(t.id.with(entering), msg))
	for zone, members := range z.members {
		if zone == z.own || zone == "" {
			continue
		}
		r := newRing(members, t.Self, t.id)
		t.start(func() {
			accepted, confirmed := true, false
			if err == nil && len(members) > 1 {
				accepted, confirmed = t.enter(r, members, first)
			}
			if !accepted || !confirmed && !t.deliver(r, false, nil) {
				failed()
			}
		})
	}
}

// enter sends the first copy to one of the members of a zone, and waits for the
// receipt.
func (t *transfer) enter(r *ring, members []swim.Peer, framed []byte) (accepted, confirmed bool) {
	e := &expected{id: t.id.with(receipt), from: members, arrived: make(chan struct{})}
	t.receipts.add(e)
	defer t.receipts.remove(e)
	first := &transfer{Broadcaster: t.Broadcaster, id: t.id, framed: framed}
	accepted = first.deliver(r, false, nil)
	t.start(first.running.Wait)
	if !accepted {
		return false, false
	}
	select {
	case <-e.arrived:
		return true, true
	case <-time.After(maxTries * t.slowAfter()):
	case <-t.Tasks.Closed():
	}
	return true, false
}

// receiveEntering is Receive for the first copy to our zone.
func (b *Broadcaster) receiveEntering(id id, body []byte) (_ []byte, deliver bool) {
	id = id.with(byZones)
	msg := pack(id, body)
	if len(body) <= b.MaxSize && b.reserve(len(body)) {
		b.forward(id, msg, len(body), func(t *transfer) { t.start(t.confirm) })
	}
	return b.Receive(msg)
}

// confirm sends the message to another member of our zone, and then the receipt.
func (t *transfer) confirm() {
	if z := t.zones(); len(z.members[z.own]) > 1 && !t.deliver(newRing(z.members[z.own], t.Self, t.id), false, nil) {
		return
	}
	sender, ok := t.id.firstSender(t.Members())
	if framed, err := t.Frame(pack(t.id.with(receipt), []byte(t.Self))); err == nil && ok {
		_ = t.Send(context.Background(), sender, framed) // a lost receipt only causes a second copy
	}
}

// receipts are the expected receipts: at most maxZones for each transfer. The zero
// value is empty.
type receipts struct {
	mu   sync.Mutex // no other lock is taken while it is held
	list []*expected
}

// expected is a receipt from any member of a zone.
type expected struct {
	id      id
	from    []swim.Peer
	arrived chan struct{}
}

func (r *receipts) add(e *expected) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.list = append(r.list, e)
}

func (r *receipts) remove(e *expected) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.list = slices.DeleteFunc(r.list, func(other *expected) bool { return other == e })
}

// arrive handles the receipt of a member.
func (r *receipts) arrive(id id, from string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.list = slices.DeleteFunc(r.list, func(e *expected) bool {
		matches := e.id == id && slices.ContainsFunc(e.from, func(p swim.Peer) bool { return p.Name == from })
		if matches {
			close(e.arrived)
		}
		return matches
	})
}
