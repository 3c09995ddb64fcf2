package readiness

import (
	"errors"
	"testing"
)

// Start and WaitReady sleep until the verdict differs.
func TestWhichChangesWakeCallers(t *testing.T) {
	for name, c := range map[string]struct {
		verdict Verdict
		differs bool
	}{
		"another text":  {Verdict{Reason: errors.New("other")}, false},
		"the state":     {Verdict{State: Loading}, true},
		"has the state": {Verdict{HasState: true}, true},
		"may be first":  {Verdict{MayBeFirst: true}, true},
		"refused":       {Verdict{IsKeptOut: true}, true},
		"just started":  {Verdict{Reason: ErrJustStarted}, true},
	} {
		if got := c.verdict.Differs(Verdict{Reason: ErrUnreached}); got != c.differs {
			t.Errorf("%s: got %v", name, got)
		}
	}
}
