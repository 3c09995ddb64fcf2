package shards

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

// Members of different versions must agree on the shard of a key and on its
// owner.
func TestAssignmentIsStable(t *testing.T) {
	if got := Index("customer-17", 256); got != 101 {
		t.Errorf("shard: %d", got)
	}
	if got := fmt.Sprint(new(Assignment).next([]string{"a", "b", "c"}, 8, Rendezvous, 1).Owners); got != "[2 2 0 0 2 0 1 1]" {
		t.Errorf("owners by rendezvous hashing: %s", got)
	}
	if got := fmt.Sprint(new(Assignment).next([]string{"a", "b", "c", "d", "e"}, 12, Even, 1).Owners); got != "[2 4 0 0 4 3 4 1 2 3 0 1]" {
		t.Errorf("even owners: %s", got)
	}
}

// Members compute the same owners, whichever views they had before.
func TestAssignmentHasNoMemory(t *testing.T) {
	for seed := range seeds() {
		r := rand.New(rand.NewPCG(seed, 0))
		a := new(Assignment)
		for range 30 {
			members := slices.DeleteFunc([]string{"a", "b", "c", "d", "e", "f"}, func(string) bool { return r.IntN(3) == 0 })
			count, method := min(len(members), 1)*(50+r.IntN(2)), Method(r.IntN(2))
			a = a.next(members, count, method, 7)
			if want := new(Assignment).next(members, count, method, 7); !slices.Equal(a.Owners, want.Owners) {
				t.Fatalf("seed %d: owners among %q: %v, want %v", seed, members, a.Owners, want.Owners)
			}
		}
	}
}

func memberNames(n int) (names []string) {
	for i := range n {
		names = append(names, fmt.Sprintf("n%03d", i))
	}
	return names
}

// evenBySorting is the definition of the method Even.
func evenBySorting(r ranking, count int) []int32 {
	var all []pair
	for _, member := range r.all() {
		for shard := range count {
			all = append(all, pair{r.rank(shard, member), int32(shard), member})
		}
	}
	slices.SortFunc(all, func(a, b pair) int { return cmp.Compare(b.rank, a.rank) })
	owners, loads := slices.Repeat([]int32{-1}, count), make([]int, len(r.hashes))
	share, leftOver := count/len(loads), count%len(loads)
	for _, p := range all {
		load := loads[p.member]
		if owners[p.shard] >= 0 || load > share || load == share && leftOver == 0 {
			continue
		}
		if load == share {
			leftOver--
		}
		owners[p.shard] = p.member
		loads[p.member]++
	}
	return owners
}

func TestEvenLoads(t *testing.T) {
	for seed := range 10 * seeds() {
		r := rand.New(rand.NewPCG(seed, 0))
		members, count := memberNames(1+r.IntN(20)), 1+r.IntN([]int{8, 30, 300}[r.IntN(3)])
		a := new(Assignment).next(members, count, Even, seed)
		loads := make([]int, len(members))
		for _, owner := range a.Owners {
			loads[owner]++
		}
		if slices.Max(loads)-slices.Min(loads) > 1 {
			t.Fatalf("seed %d: loads %v", seed, loads)
		}
		if want := evenBySorting(newRanking(members, seed), count); !slices.Equal(a.Owners, want) {
			t.Fatalf("seed %d: owners %v, want %v", seed, a.Owners, want)
		}
	}
}

// TestMovesWhenMemberLeaves measures the price of even loads.
func TestMovesWhenMemberLeaves(t *testing.T) {
	for _, tc := range []struct {
		count, members int
		limit          float64
	}{{8, 8, 3}, {12, 3, 1.5}, {256, 10, 1.7}, {1024, 50, 3}, {4096, 200, 4}} {
		for method, limit := range map[Method]float64{Rendezvous: 1, Even: tc.limit} {
			moves, lost := 0, 0
			for salt := range longtest.Runs[uint64](10, 100) {
				members := memberNames(tc.members)
				before := new(Assignment).next(members, tc.count, method, salt<<32)
				after := before.next(members[1:], tc.count, method, salt<<32)
				for shard := range tc.count {
					if before.Owner(shard) != after.Owner(shard) {
						moves++
					}
					if before.Owner(shard) == members[0] {
						lost++
					}
				}
			}
			ratio := float64(moves) / float64(lost)
			t.Logf("%d shards, %d members, even: %v: %.1f moves for each shard of the member", tc.count, tc.members, method == Even, ratio)
			if ratio > limit {
				t.Errorf("the limit is %v", limit)
			}
		}
	}
}

// BenchmarkAssignment measures the work of each member when one leaves or
// joins.
func BenchmarkAssignment(b *testing.B) {
	for name, method := range map[string]Method{"even": Even, "rendezvous": Rendezvous} {
		b.Run(name, func(b *testing.B) {
			members := memberNames(200)
			a := new(Assignment).next(members, 4096, method, 1)
			for i := 1; b.Loop(); i++ {
				a = a.next(members[i%2:], 4096, method, 1)
			}
		})
	}
}
