package join

import (
	"context"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/memberlist/memberlist/internal/task"
)

// Node is the node that joins.
type Node interface {
	// PushPull joins the node at one address. refused is true if the error
	// shows that a node runs there.
	PushPull(ctx context.Context, mode Mode, with Peer) (refused bool, err error)
	// Addresses returns the addresses of this node and of the living members.
	Addresses() map[netip.AddrPort]bool
	// Count returns the number of living members, including this node, and
	// whether at least half of the members have failed. It returns an error if
	// this node is no member.
	Count() (living int, lostHalf bool, err error)
	// Record notes whether an address could be resolved or joined.
	Record(mode Mode, addr string, err error)
}

// Options are the settings of a Joiner.
type Options struct {
	Node     Node
	Resolver *Resolver
	Tasks    *task.Group                // runs all goroutines; closed when the node shuts down
	Slow     func(message, addr string) // logs an address for which Join has been waiting for slowJoin

	Labeled     bool          // the node has a label, so no node of another cluster answers it
	LostTimeout time.Duration // for how long a lost seed is retried; 0: not at all
	JoinTimeout time.Duration // how long the push/pull with a seed may take
}

// Joiner makes the joins of one node. It is safe for concurrent use.
type Joiner struct {
	Options
	evidence   evidence
	forwarders atomic.Pointer[forwarders]

	seeds     seeds
	following sync.Once     // starts followSeeds
	departed  chan struct{} // has an element if a member has departed since followSeeds last looked
}

// NewJoiner returns a Joiner without seeds.
func NewJoiner(o Options) *Joiner {
	j := &Joiner{Options: o, departed: make(chan struct{}, 1)}
	j.forgetForwarders()
	return j
}

// Departed notes that the member at addr has failed or left.
func (j *Joiner) Departed(addr netip.AddrPort, left bool) {
	j.forgetForwarders() // one of them may have led to this member
	j.seeds.markLost(addr, left, j.Labeled, time.Now())
	select {
	case j.departed <- struct{}{}:
	default:
	}
}

// rejoinAfter is how long a forwarder is not joined again. Behind a load
// balancer, another cluster may answer next time.
const rejoinAfter = time.Hour

// forwarders are addresses at which a node was joined, but that no member
// advertises, such as that of a gateway or a load balancer.
type forwarders struct {
	joinedAt sync.Map // a time.Time for each netip.AddrPort
}

func (f *forwarders) add(addr netip.AddrPort) { f.joinedAt.Store(addr, time.Now()) }

func (f *forwarders) has(addr netip.AddrPort) bool {
	at, ok := f.joinedAt.Load(addr)
	return ok && time.Since(at.(time.Time)) < rejoinAfter
}

// forgetForwarders forgets all forwarders, also those that attempts in progress
// will add.
func (j *Joiner) forgetForwarders() { j.forwarders.Store(new(forwarders)) }
