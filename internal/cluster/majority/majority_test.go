package majority

import (
	"math/bits"
	"testing"
)

// TestAllLists tries all subsets of all lists of up to five voters.
func TestAllLists(t *testing.T) {
	const lists = 1 << 5 // as sets of bits
	names := func(list uint) (voters Voters) {
		for i, name := range []string{"a", "b", "c", "d", "e"} {
			if list&(1<<i) != 0 {
				voters = append(voters, name)
			}
		}
		return voters
	}
	isMajority := func(side, list uint) bool { return bits.OnesCount(side&list) > bits.OnesCount(list)/2 }
	for a := range uint(lists) {
		for b := range uint(lists) {
			if got := names(a).Most(names(b).Has); got != isMajority(b, a) {
				t.Errorf("%v are most of %v: got %v", names(b), names(a), got)
			}
			want := true
			for side := range uint(lists) {
				want = want && !(isMajority(side, a) && isMajority(^side, b))
			}
			if got := names(a).Overlaps(names(b)); got != want {
				t.Errorf("%v overlaps %v: got %v, want %v", names(a), names(b), got, want)
			}
		}
	}
}
