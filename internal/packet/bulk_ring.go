package packet

import (
	"hash/fnv"
	"math/rand/v2"
	"sync"

	"github.com/memberlist/memberlist/internal/swim"
)

// ring selects the receivers of a message. For each message, all members are
// arranged on a ring in a different order. Every member computes the same
// order. Some receivers are the successors of the local node on that ring, the
// others are random. No member is selected twice. A ring is safe for concurrent
// use.
type ring struct {
	mu   sync.Mutex
	left []place // the members that are not selected yet
}

// place is another member on a ring.
type place struct {
	swim.Peer
	distance uint64 // along the ring, from the local node
}

// newRing returns the ring of message id. self is the name of the local node.
func newRing(members []swim.Peer, self string, id id) *ring {
	r := &ring{left: make([]place, 0, len(members))}
	own := position(self, id)
	for _, m := range members {
		if m.Name != self {
			r.left = append(r.left, place{m, position(m.Name, id) - own}) // modulo 2^64
		}
	}
	return r
}

// position returns the place of a member on the ring of a message. All members
// must compute the same value, on every platform.
func position(name string, id id) uint64 {
	h := fnv.New64a()
	h.Write(id[:])
	h.Write([]byte(name))
	return mix(h.Sum64())
}

// mix is the finalizer of MurmurHash3. With FNV-1a alone, members whose names
// differ only in the last letters would be neighbors on the ring. Such members
// are often in the same rack, and may fail together.
func mix(x uint64) uint64 {
	x = (x ^ x>>33) * 0xff51afd7ed558ccd
	x = (x ^ x>>33) * 0xc4ceb9fe1a85ec53
	return x ^ x>>33
}

// next selects a member that was not selected before. If successor is true, it
// selects the nearest one after the local node on the ring, otherwise a random
// one. It returns false if all members were selected.
func (r *ring) next(successor bool) (swim.Peer, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.left) == 0 {
		return swim.Peer{}, false
	}
	selected := rand.IntN(len(r.left))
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
