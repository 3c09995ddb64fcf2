package sim

import (
	"time"

	"github.com/memberlist/memberlist/internal/testutil/churn"
)

// SettleTime returns the maximum time after the last event until each of n
// processes lists exactly the running processes that it can reach. It is the
// same for a process that is left alone. The parts are:
//
//   - A node that receives nothing, or finds no helper, waits for the longest
//     suspicion before it suspects the others.
//   - These suspicions last up to that time again, if no member confirms them.
//   - The probes before that take up to AwarenessMax probe intervals each, and
//     the sweeps that find the members (see package swim) n/3 in total.
//   - Members that return are found by reconnects and push/pulls.
func (s *Settings) SettleTime(n int) time.Duration {
	probes := time.Duration(2*s.AwarenessMax+n/3) * s.ProbeInterval
	return 2*s.longestSuspicion(n) + probes + s.PushPullInterval + s.StreamTimeout
}

// AgreementTime returns how long a cluster of n nodes with default LAN settings
// needs after an event until each running process lists exactly the running
// processes that it can reach. The event happens to the last processes.
func AgreementTime(seed uint64, kind churn.Kind, n, affected int) (time.Duration, error) {
	e := churn.Event{Kind: kind}
	for i := n - affected; i < n; i++ {
		e.Processes = append(e.Processes, i)
	}
	out, err := runChurn(seed, LAN(), &churn.History{Size: n, Events: []churn.Event{e}})
	return out.Settled, err
}
