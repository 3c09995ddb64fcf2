package swim

import (
	"encoding/binary"
	"fmt"
	"testing"

	"github.com/memberlist/memberlist/internal/core/wire"
)

// Push/pulls add unknown members, but they do not declare any dead.
func TestCongestionLeavesOutOnlyJoins(t *testing.T) {
	m := newTestMachine(t)
	m.addMembers("b", "c")
	for i := range 2 * congestionSize {
		m.Alive(m.now, aliveOf(fmt.Sprint("new-", i), 10+i, 1))
	}
	if m.Queued() != congestionSize || m.NumAlive() != 3+2*congestionSize {
		t.Fatalf("%d broadcasts are queued for %d members, want %d", m.Queued(), m.NumAlive(), congestionSize)
	}
	m.Dead(m.now, &wire.Dead{Incarnation: 1, Node: "b", From: "c"})
	m.Alive(m.now, aliveOf("c", 3, 2))
	m.Update(m.now, []byte("new"), nil)
	if got := m.Queued() - congestionSize; got != 3 {
		t.Errorf("%d of a death and two updates are queued", got)
	}
}

// BenchmarkLearn10000ByGossip shows what the search for the address in the field
// Via costs.
func BenchmarkLearn10000ByGossip(b *testing.B) {
	for _, withVia := range []bool{false, true} {
		claims := make([]*wire.Alive, 10_000)
		for i := range claims {
			claims[i] = aliveOf(fmt.Sprint("node-", i), i+2, 1)
			if withVia && i > 0 {
				claims[i].Via = binary.BigEndian.AppendUint16(addrOf(i/2+2).Addr().AsSlice(), 7946)
			}
		}
		b.Run(fmt.Sprint("via=", withVia), func(b *testing.B) {
			for b.Loop() {
				m := newTestMachine(b)
				for _, a := range claims {
					m.Alive(m.now, a)
					m.takeOutput()
				}
				if m.NumAlive() != 1+len(claims) {
					b.Fatalf("%d members", m.NumAlive())
				}
			}
		})
	}
}
