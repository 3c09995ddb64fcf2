package swim

import (
	"math/rand/v2"
	"testing"
	"time"
)

func TestFirstIncarnationLeavesRoomWithAnyClock(t *testing.T) {
	for year := -100; year < 3000; year++ {
		if got := IncarnationAt(time.Date(year, 1, 1, 0, 0, 0, 0, time.UTC)); got == 0 || got > maxHonest-500_000_000 {
			t.Errorf("year %d: %d", year, got)
		}
	}
}

// A node that a delegate has not admitted must not remove a member with its name.
func TestNodeThatStartsLeftHasNoIncarnation(t *testing.T) {
	p := defaultParams()
	p.FirstIncarnation = IncarnationAt(noon)
	m := New(p, rand.New(rand.NewPCG(1, 2)))
	m.StartLeft(noon, Identity{Addr: addrOf(1), Versions: ourVersions})
	if got := m.Rows(nil)[0].Incarnation; got != 0 {
		t.Errorf("its row has the incarnation %d", got)
	}
	if m.Rejoin(noon); m.Self().Incarnation != p.FirstIncarnation {
		t.Errorf("it joins with the incarnation %d, want %d", m.Self().Incarnation, p.FirstIncarnation)
	}
}
