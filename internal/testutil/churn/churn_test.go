package churn

import (
	"math/rand/v2"
	"slices"
	"testing"
)

// TestRandom checks that in each random history at least one process always
// runs, that only processes which have ended start, and that each kind of event
// and each size is drawn.
func TestRandom(t *testing.T) {
	kinds, sizes := make(map[Kind]int), make(map[int]int)
	for seed := range uint64(5000) {
		h := Random(rand.New(rand.NewPCG(seed, 0)))
		sizes[h.Size]++
		c := NewCluster(h.Size)
		for _, e := range h.Events {
			kinds[e.Kind]++
			for _, i := range e.Processes {
				if (e.Kind == Start) != (c.states[i] == ended) && e.Kind != Split && e.Kind != Reject {
					t.Errorf("seed %d: %v: process %d was %v", seed, e, i, c.states[i])
				}
			}
			c.Apply(e)
			if len(c.Running()) == 0 {
				t.Errorf("seed %d: no process runs after %v", seed, e)
			}
		}
	}
	for kind := range kindNames {
		if kinds[Kind(kind)] < 100 {
			t.Errorf("%v was drawn only %d times", Kind(kind), kinds[Kind(kind)])
		}
	}
	for size := 2; size <= MaxSize; size++ {
		if sizes[size] == 0 {
			t.Errorf("no history has %d processes", size)
		}
	}
}

// TestMembers checks which members a process must list after some events.
func TestMembers(t *testing.T) {
	c := NewCluster(6)
	for _, e := range []Event{
		{Kind: Kill, Processes: []int{0}},
		{Kind: Split, Processes: []int{1, 2, 3}},
		{Kind: Pause, Processes: []int{3}},
	} {
		c.Apply(e)
	}
	expect := func(i int, want ...int) {
		t.Helper()
		if got := c.Members(i); !slices.Equal(got, want) {
			t.Errorf("process %d must list %v, want %v", i, got, want)
		}
	}
	expect(1, 1, 2)
	expect(4, 4, 5)
	c.Apply(Event{Kind: Heal})
	c.Apply(Event{Kind: Resume, Processes: []int{3}})
	c.Apply(Event{Kind: Start, Processes: []int{0}})
	expect(4, 0, 1, 2, 3, 4, 5)
}
