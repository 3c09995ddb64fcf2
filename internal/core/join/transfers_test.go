package join

import (
	"testing"
	"time"
)

func TestWhichTransfersDelayReadiness(t *testing.T) {
	for _, test := range []struct {
		name          string
		progress      func(*Joiner, *Transfer)
		alone, member State
	}{
		{"no answer", func(*Joiner, *Transfer) {}, First, Loading},
		{"no answer, another has failed", func(j *Joiner, _ *Transfer) { j.BeginTransfer().End(false) }, First, Loading},
		{"no answer, another is merged", func(j *Joiner, _ *Transfer) { j.BeginTransfer().End(true) }, First, Joined},
		{"arriving, another is merged", func(j *Joiner, x *Transfer) { x.Arrive(); j.BeginTransfer().End(true) }, Loading, Loading},
		{"failed", func(_ *Joiner, x *Transfer) { x.Arrive(); x.End(false) }, First, Joined},
		{"merged", func(_ *Joiner, x *Transfer) { x.Arrive(); x.End(true) }, First, Joined},
		{"each overlaps the next", func(j *Joiner, x *Transfer) {
			x.Arrive()
			for range 3 {
				time.Sleep(time.Minute)
				next := j.BeginTransfer()
				next.Arrive()
				x.End(true)
				x = next
			}
		}, First, Joined},
	} {
		for hasMember, want := range map[bool]State{false: test.alone, true: test.member} {
			withJoiner(t, func(j *Joiner, n *fakeNode) {
				if hasMember {
					n.change(j, func() { n.members[otherAt] = true })
					j.Reached()
				}
				test.progress(j, j.BeginTransfer())
				if got := stateAfter(j, FirstAfter); got != want {
					t.Errorf("%s, has a member: %v: state %d, want %d", test.name, hasMember, got, want)
				}
			})
		}
	}
}
