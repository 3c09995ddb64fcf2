package bulk

import (
	"math/rand/v2"
	"sync"

	"github.com/memberlist/memberlist/internal/core/swim"
	"github.com/memberlist/memberlist/internal/util/hashing"
)

// ring selects the receivers of a message. For each message, all members are
// arranged on a ring in a different order. Every member computes the same
// order. Some receivers are the successors of the local node on that ring, the
// others are random. No member is selected twice. A ring is safe for concurrent
// use.
type ring struct {
	mu   sync.Mutex
	left []candidate // the members that are not selected yet
}

// candidate is another member on a ring.
type candidate struct {
	swim.Peer
	distance uint64 // along the ring, from the local node
}

// newRing returns the ring of message id. self is the name of the local node.
func newRing(members []swim.Peer, self string, id id) *ring {
	r := &ring{left: make([]candidate, 0, len(members))}
	own := position(self, id)
	for _, m := range members {
		if m.Name != self {
			r.left = append(r.left, candidate{m, position(m.Name, id) - own}) // modulo 2^64
		}
	}
	return r
}

// position returns the position of a member on the ring of a message. Members
// with similar names must not be neighbors: they are often in the same rack, and
// may fail together.
func position(name string, id id) uint64 {
	return hashing.Mix(hashing.ContinueFNV(hashing.FNV(string(id[:])), name))
}

// next selects a member that was not selected before. If successor is true, it
// selects the nearest one after the local node on the ring, otherwise a random
// one. It returns false if all members were selected.
func (r *ring) next(successor bool, random *rand.Rand) (swim.Peer, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.left) == 0 {
		return swim.Peer{}, false
	}
	selected := random.IntN(len(r.left))
	if successor {
		for i := range r.left {
			if r.left[i].distance < r.left[selected].distance {
				selected = i
			}
		}
	}
	to, last := r.left[selected].Peer, len(r.left)-1
	r.left[selected] = r.left[last]
	r.left = r.left[:last]
	return to, true
}
