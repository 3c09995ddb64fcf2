package join

import (
	"net/netip"
	"testing"
	"time"
)

// triesOfLostSeed returns when a member tries a seed that has long been lost, in
// whole seconds of ten minutes. Its only other member has the address other.
func triesOfLostSeed(t *testing.T, other netip.AddrPort) (tries map[int]bool) {
	tries = make(map[int]bool)
	withJoiner(t, func(j *Joiner, n *fakeNode) {
		poll(j, seedAt.String())
		n.change(j, func() { n.members[other] = true })
		j.Reached()
		time.Sleep(time.Minute)
		n.lose(j, false)
		n.joinsDuring(restartTime + time.Minute + time.Second/2)
		for second := range 600 {
			if len(n.joinsDuring(time.Second)) > 0 {
				tries[second] = true
			}
		}
	})
	return tries
}

// A seed that restarts founds a cluster unless a member finds it within seconds.
func TestMembersTakeTurnsToTryLostSeed(t *testing.T) {
	first, second := triesOfLostSeed(t, otherAt), triesOfLostSeed(t, netip.MustParseAddrPort("10.0.0.0:9"))
	var gap time.Duration
	for at := range 600 {
		if first[at] || second[at] {
			gap = 0
		} else if gap += time.Second; gap > turnGap {
			t.Fatalf("nobody has tried the seed for %v", gap)
		}
	}
	if got, limit := len(first)+len(second), int(10*time.Minute/turnGap)+2; got > limit {
		t.Errorf("%d tries in ten minutes, want at most %d", got, limit)
	}
}
