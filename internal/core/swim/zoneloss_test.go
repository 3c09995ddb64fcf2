package swim

import (
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/core/wire"
)

func TestRepetitionsAfterLossOfAZone(t *testing.T) {
	m := newZonedMachine(t, 30)
	m.timers.clear(&m.probing.timer)
	repeats := func() (to []string) {
		m.run(2*time.Second, func(out *Output) {
			for _, r := range out.Repeats {
				to = append(to, r.To.Name)
			}
		})
		return to
	}
	for _, name := range []string{"m1", "m4", "m7", "m10", "m13"} {
		m.Suspect(m.now, &wire.Suspect{Incarnation: 1, Node: name, From: "a"})
	}
	to := repeats()
	next := m.successor()
	if len(to) != zoneLossRepeats || to[0] == next.Name || to[len(to)-1] != next.Name {
		t.Errorf("the repetitions go to %v, want random members and then %s", to, next.Name)
	}

	m.fail("m1")
	m.ForceRemove(m.now, "m16")
	if to := repeats(); len(to) > 0 {
		t.Errorf("repetitions to %v, although no further member has failed", to)
	}
}
