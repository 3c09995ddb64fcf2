package kvcheck

import (
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

// planted are faults of the test's own program and hosts, which a KV does not survive.
type planted struct {
	retriesUncertain bool // a call is sent again after ErrUncertain
	allowsSplitBrain bool // there are no voters
	losesDisks       bool // a power failure empties the disk

	locks *lockHistory // no fault: unless it is nil, it replaces the random calls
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

// Each case changes one line of the library, and runs TestHistories with that.
func TestRemovedSafeguardsAreFound(t *testing.T) {
	const confirm = "func(c kvRunning) bool { return c.hasRun }"
	const put = "step.Next.Stored(), step.Next.TTL"
	const owner, sync, quorum = "cluster/kv_owner.go", "cluster/sync_owner.go", "internal/cluster/handover/quorum.go"
	const rules, listing = "internal/cluster/kv/kv.go", "cluster/kv_keys.go"
	for name, c := range map[string]struct{ fault, file, old, new string }{
		"inherited entries stay":    {"rivals", owner, "owned.isInherited || hasExpired", "hasExpired"},
		"reads do not wait":         {"rivals", owner, confirm, "func(c kvRunning) bool { return c.MustWrite }"},
		"writes do not wait":        {"partition", owner, confirm, "func(c kvRunning) bool { return !c.MustWrite }"},
		"no change is uncertain":    {"lossy", owner, "c.Failure(err)", "kv.Failure(kv.Unavailable, err)"},
		"values expire too early":   {"crash", owner, put, put + "/2"},
		"values expire too late":    {"rivals", owner, put, put + "*1000"},
		"Keys skips an owner":       {"partition", listing, "return a.err", "a.Shards = l.Shards"},
		"Upsert ignores a creation": {"lossy", rules, "Request{Op: Create,", "Request{Op: Put,"},
		"a sick disk counts":        {"sick-disks", sync, "if err == nil && own != nil &&", "if false && own != nil &&"},
		"one receipt counts twice":  {"sick-disks", quorum, "receivers: q.receivers, need", "receivers: append([]string{anyMember}, q.receivers...), need"},
	} {
		t.Run(name, func(t *testing.T) {
			overlay := overlayWith(t, "../../"+c.file, c.old, c.new)
			if !longtest.Exploring() {
				t.Skipf("set %s to rebuild the library", longtest.ExploreEnv)
			}
			cmd := exec.Command("go", "test", "-overlay", overlay, "-failfast", "-run", "TestHistories$", ".", "-fault", c.fault, "-histories", "300")
			if out, _ := cmd.CombinedOutput(); !strings.Contains(string(out), notLinearizable) {
				t.Errorf("no violation was found:\n%s", out)
			}
		})
	}
}

// overlayWith returns a file for the flag -overlay that replaces a text in a source file.
func overlayWith(t *testing.T, name, old, new string) string {
	path, err := filepath.Abs(name)
	if err != nil {
		t.Fatal(err)
	}
	source, err := os.ReadFile(path)
	if strings.Count(string(source), old) != 1 {
		t.Fatalf("%s does not contain %q once: %v", name, old, err)
	}
	dir := t.TempDir()
	changed, overlay := filepath.Join(dir, "changed.go"), filepath.Join(dir, "overlay.json")
	replacements, err := json.Marshal(map[string]map[string]string{"Replace": {path: changed}})
	err = errors.Join(err, os.WriteFile(overlay, replacements, 0o600),
		os.WriteFile(changed, []byte(strings.Replace(string(source), old, new, 1)), 0o600))
	if err != nil {
		t.Fatal(err)
	}
	return overlay
}
