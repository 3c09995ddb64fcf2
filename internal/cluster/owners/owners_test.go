package owners

import (
	"cmp"
	"fmt"
	stdfnv "hash/fnv"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

// releasedOwners selects all owners as the last release does.
func releasedOwners(members []Member, key string) (names []string) {
	rank := func(m Member) uint64 {
		f := stdfnv.New64a()
		f.Write([]byte(m.Name + "\x00" + key))
		h := f.Sum64()
		h = (h ^ h>>33) * 0xff51afd7ed558ccd
		h = (h ^ h>>33) * 0xc4ceb9fe1a85ec53
		return h ^ h>>33
	}
	members = slices.Clone(members)
	slices.SortFunc(members, func(a, b Member) int { return cmp.Or(cmp.Compare(rank(b), rank(a)), strings.Compare(a.Name, b.Name)) })
	round, inZone := make(map[Member]int), make(map[string]int)
	for _, m := range members {
		if m.Zone != "" {
			round[m] = inZone[m.Zone]
			inZone[m.Zone]++
		}
	}
	slices.SortStableFunc(members, func(a, b Member) int { return round[a] - round[b] })
	for _, m := range members {
		names = append(names, m.Name)
	}
	return names
}

// During an upgrade, old and new members must agree on the owners.
func TestSameOwnersAsReleased(t *testing.T) {
	for seed := range longtest.Runs[uint64](300, 3000) {
		r := rand.New(rand.NewPCG(seed, 0))
		var members []Member
		zones := []string{"", "a", "b", "c", "d"}[r.IntN(2):][:1+r.IntN(4)]
		for _, i := range r.Perm(r.IntN([]int{5, 30, 300}[r.IntN(3)])) {
			members = append(members, Member{fmt.Sprint("node-", i), zones[r.IntN(len(zones))]})
		}
		key := strings.Repeat(fmt.Sprint("é", r.Uint32()), r.IntN(3))
		table, all := NewTable(members), releasedOwners(members, key)
		for _, count := range []int{-1, 0, 1, 2, 3, maxScans, maxScans + 1, 1000} {
			if got, want := table.Owners(key, count), all[:min(max(count, 0), len(all))]; !slices.Equal(got, want) {
				t.Fatalf("seed %d: %d owners of %q among %v: %q, want %q", seed, count, key, members, got, want)
			}
		}
	}
}
