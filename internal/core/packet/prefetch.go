package packet

// If gossip rounds are disabled or rare, user broadcasts travel in the packets of
// probes (see Options.Piggyback). A ping or an ack must not wait for the
// application, so GetBroadcasts is called after the previous one.

import (
	"sync"
	"time"

	"github.com/memberlist/memberlist/internal/core/gossip"
	"github.com/memberlist/memberlist/internal/core/swim"
)

// pingReserve is the space in a packet that prefetched messages leave for a ping
// or an ack. It is enough for a ping with node names of usual length.
const pingReserve = 200

// prefetch gets messages from the application for the next protocol packet,
// unless some are prefetched already. Messages that would not fit into that
// packet are sent to the given member at once.
func (u *userBroadcasts) prefetch(to swim.Target) {
	if u.prefetched.Waiting() {
		return
	}
	u.latest, u.result.To = nil, nil // only sends use them
	whole := u.maxUserMessage(withChecksum)
	room := gossip.PacketRoom(max(whole/2, whole-pingReserve))
	for _, msg := range u.getFromApp(&room) {
		u.prefetched.put(msg)
	}
	u.sendUnsent(to)
}

// prefetched holds user messages for the next protocol packet, such as a ping.
// It implements gossip.Supplier.
type prefetched struct {
	requests chan swim.Target // holds a value if more messages are needed: see userBroadcasts.prefetch

	mu      sync.Mutex // no other lock is taken while it is held
	stage   gossip.UserQueue
	takenAt time.Time // when Take last returned a message
}

// requestMore makes userBroadcasts.run call prefetch(to) if there are no
// messages. It never blocks.
func (p *prefetched) requestMore(to swim.Target) {
	if p.Waiting() {
		return
	}
	select {
	case p.requests <- to:
	default:
	}
}

func (p *prefetched) put(msg []byte) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.stage.Put(msg)
}

// Waiting implements gossip.Supplier.
func (p *prefetched) Waiting() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.stage.Waiting()
}

// Take implements gossip.Supplier.
func (p *prefetched) Take(dst [][]byte, room *gossip.Room) [][]byte {
	p.mu.Lock()
	defer p.mu.Unlock()
	all := p.stage.Take(dst, room)
	if len(all) > len(dst) {
		p.takenAt = time.Now()
	}
	return all
}

// lastTaken returns when a message was last put into a packet.
func (p *prefetched) lastTaken() time.Time {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.takenAt
}
