package shards

import (
	"math/bits"
	"testing"
)

// TestMajoritiesOverlap tries all majorities of all lists of up to five voters.
func TestMajoritiesOverlap(t *testing.T) {
	const lists = 1 << 5 // as sets of bits
	names := func(list uint) (voters []string) {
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
			want := true
			for side := range uint(lists) {
				want = want && !(isMajority(side, a) && isMajority(^side, b))
			}
			if got := majoritiesOverlap(names(a), names(b)); got != want {
				t.Errorf("%v and %v: got %v, want %v", names(a), names(b), got, want)
			}
		}
	}
}
