package bulk

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/memberlist/memberlist/internal/core/swim"
)

// missed simulates large broadcasts in a cluster of n members, and returns the
// number of missing deliveries. passive is the share of the members that
// receive messages, but do not forward them.
func missed(n, messages int, passive float64, r *rand.Rand) (missed int) {
	all := make([]swim.Peer, n)
	index := make(map[string]int, n) // by name
	for i := range all {
		all[i] = swim.Peer{Name: fmt.Sprint("node-", i)}
		index[all[i].Name] = i
	}
	for range messages {
		var x id
		for i := range x {
			x[i] = byte(r.Uint32())
		}
		received, isPassive := make([]bool, n), make([]bool, n)
		for i := range isPassive {
			isPassive[i] = i > 0 && r.Float64() < passive
		}
		// Member 0 sends the message. queue contains the members that still
		// have to forward it.
		received[0] = true
		for queue := []int{0}; len(queue) > 0; queue = queue[1:] {
			ring := newRing(all, all[queue[0]].Name, x)
			for k := range fanOut(n - 1) {
				next, _ := ring.next(k < successors, r)
				if to := index[next.Name]; !received[to] {
					received[to] = true
					if !isPassive[to] {
						queue = append(queue, to)
					}
				}
			}
		}
		for _, ok := range received {
			if !ok {
				missed++
			}
		}
	}
	return missed
}

// TestAllMembersReceive checks that all members receive all messages. If some
// members do not forward, a few deliveries may be missing.
func TestAllMembersReceive(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for _, c := range []struct {
		n, messages int
		passive     float64 // share of members that do not forward
		maxMissed   int     // maximum number of missing deliveries
	}{
		{2, 10, 0, 0},
		{5, 200, 0, 0},
		{20, 100, 0, 0},
		{200, 10, 0, 0},
		{20, 1000, 0.1, 40},
		{200, 30, 0.1, 10},
	} {
		if got := missed(c.n, c.messages, c.passive, r); got > c.maxMissed {
			t.Errorf("of %d messages to %d members, %v of them passive: %d deliveries are missing", c.messages, c.n, c.passive, got)
		}
	}
}

// The names of members in one rack often differ only at the end. Nevertheless,
// the successors of a member must usually be in other racks, because a rack may
// fail as a whole.
func TestSuccessorsAreInOtherRacks(t *testing.T) {
	const racks, perRack, messages = 10, 10, 200
	var all []swim.Peer
	for i := range racks * perRack {
		all = append(all, swim.Peer{Name: fmt.Sprintf("rack-%d-node-%d", i/perRack, i%perRack)})
	}
	r := rand.New(rand.NewPCG(1, 2))
	sameRack := 0
	for range messages {
		var x id
		for i := range x {
			x[i] = byte(r.Uint32())
		}
		next, _ := newRing(all, all[0].Name, x).next(true, r)
		if next.Name[:len("rack-0")] == "rack-0" {
			sameRack++
		}
	}
	if share := float64(sameRack) / messages; share > 0.2 { // for a random member, the expected share is 9 of 99
		t.Errorf("for %v of all messages the successor is in the same rack", share)
	}
}
