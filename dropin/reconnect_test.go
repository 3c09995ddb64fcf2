package memberlist_test

import (
	"os/exec"
	"testing"
)

func TestBuildTagSwitchesReconnectsOff(t *testing.T) {
	for tags, want := range map[string]string{"": "24h0m0s 24h0m0s 24h0m0s\n", "memberlist_noreconnect": "0s 0s 0s\n"} {
		out, err := exec.Command("go", "run", "-tags="+tags, "./testdata/defaults").CombinedOutput()
		if err != nil || string(out) != want {
			t.Errorf("with the tags %q, ReconcileTimeout is %q, want %q; error: %v", tags, out, want, err)
		}
	}
}
