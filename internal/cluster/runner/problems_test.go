package runner

import (
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/core/diagnose"
)

func TestOnlyLastingObstaclesAreProblems(t *testing.T) {
	n := newFakeNode()
	n.set("young", offering(Offer{Count: 1, Young: true}))
	votersOf := func(name string) voters { return voters{"jobs", []string{name}, time.Second} }
	for name, tc := range map[string]struct {
		situation
		checks int
		want   string
	}{
		"late report":  {situation{isWaiting: true, hasLease: true, late: []string{"b"}}, stuckIntervals, `list other members: "b"`},
		"slow end":     {situation{isWaiting: true, hasLease: true, running: []string{"b"}}, stuckIntervals, `have not ended on "b"`},
		"absent voter": {situation{voters: votersOf("v")}, leaselessIntervals, `no members with these shards: "v"`},
		"new cluster":  {situation{isWaiting: true, hasLease: true, voters: votersOf("young")}, 2 * stuckIntervals, ""},
	} {
		t.Run(name, func(t *testing.T) {
			m := monitor{name: "jobs", board: new(diagnose.Board)}
			tc.view = n.View()
			for range tc.checks {
				wantText(t, m.summary, "")
				m.check(tc.situation, "")
			}
			wantText(t, m.summary, tc.want)
			m.check(situation{hasLease: true}, "")
			if left := m.board.Problems(); len(left) > 0 {
				t.Errorf("after the obstacle has gone: %v", left)
			}
		})
	}
}
