package kvcheck

import (
	"slices"
	"testing"
)

// planted are faults of the test's own program and hosts, which a KV does not survive.
type planted struct {
	retriesUncertain bool // a call is sent again after ErrUncertain
	allowsSplitBrain bool // there are no voters
	losesDisks       bool // a power failure empties the disk
}

func TestPlantedFaultsAreFound(t *testing.T) {
	for name, p := range map[string]planted{
		"stall": {retriesUncertain: true}, "rivals": {allowsSplitBrain: true}, "power": {losesDisks: true},
	} {
		t.Run(name, func(t *testing.T) {
			f := faults[slices.IndexFunc(faults, func(f fault) bool { return f.name == name })]
			for seed := range uint64(100) {
				if w, _ := play(t, seed, f, p); w.check() != nil {
					t.Logf("found in history %d", seed+1)
					return
				}
			}
			t.Errorf("100 histories with %+v are linearizable", p)
		})
	}
}
