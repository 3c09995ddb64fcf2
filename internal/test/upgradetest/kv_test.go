package upgradetest

import (
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

// TestKVUpgradeAndBack replaces the three voters of a KV and two other members, and
// back, while the rest count. In the release, those two own keys. Every second process
// is killed. Each count must include all confirmed additions, and none twice.
func TestKVUpgradeAndBack(t *testing.T) {
	longtest.Require(t)
	t.Parallel()
	old, current := buildBoth(t, testdata+"/counting")
	k := &counts{cluster: &cluster{t: t, dir: t.TempDir(), members: make(map[string]*member)}, confirmed: make(map[string]int), uncertain: make(map[string]int)}
	all := []string{"a", "d", "b", "e", "c"}
	for _, name := range all {
		k.start(old, name)
	}
	for _, name := range all {
		k.awaitRole(name, true)
	}
	k.repair()
	for i, name := range slices.Concat(all, all) {
		isUpgrade, program := i < len(all), old
		if isUpgrade {
			program = current
		}
		caller := k.members[all[(i+1)%len(all)]]
		repeatDuring(func() { k.add(caller) }, func() {
			k.end(name, i%2 == 1)
			k.start(program, name)
			k.awaitRole(name, !isUpgrade || slices.Contains(names, name))
		})
		k.add(k.members[name])
	}
	for range 2 { // an uncertain addition proves nothing
		k.add(k.members["d"])
	}
	t.Logf("confirmed: %v; uncertain: %v", k.confirmed, k.uncertain)
}

// counts is a cluster with a model of its counters.
type counts struct {
	*cluster
	confirmed map[string]int // the latest count of each key
	uncertain map[string]int // additions that may still take effect
}

// add lets a member add 1 to each key, and checks the results.
func (k *counts) add(m *member) {
	for key, result := range m.do("add") {
		count, err := strconv.Atoi(result)
		switch extra := count - k.confirmed[key] - 1; {
		case result == "uncertain":
			k.uncertain[key]++
		case err != nil || extra < 0 || extra > k.uncertain[key]:
			k.t.Errorf("%s gets %q for key %s, after the count %d and %d uncertain additions", m.name, result, key, k.confirmed[key], k.uncertain[key])
		default:
			k.confirmed[key], k.uncertain[key] = count, k.uncertain[key]-extra
		}
	}
	time.Sleep(100 * time.Millisecond) // saves CPU time
}

// repair sets and deletes counts with the current command, while all members run the release.
func (k *counts) repair() {
	program := build(k.t, "cmd/memberlist")
	want := func(text, command string, args ...string) {
		flags := []string{command, "-label", fmt.Sprint(os.Getpid(), " counting"), "-timeout", patience.String(), k.members["a"].address, "counts"}
		if out, err := exec.Command(program, append(flags, args...)...).CombinedOutput(); !strings.Contains(string(out), text) {
			k.t.Errorf("%s %q: %s, %v", command, args, out, err)
		}
	}
	k.add(k.members["a"])
	want("run 0.18.0", "put", "0", "100")
	for _, key := range []string{"1", "2", "3", "4"} { // they have different owners
		want("100", "put", "-force", key, "100")
		k.confirmed[key] = 100
	}
	want(`"existed":true`, "delete", "-json", "5")
	k.confirmed["5"] = 0
}

// end stops or kills a member.
func (k *counts) end(name string, kills bool) {
	if !kills {
		k.stop(name)
		return
	}
	k.members[name].Signal(os.Kill)
	k.members[name].WantExit(-1)
	delete(k.members, name)
}

// awaitRole waits until a member owns keys, or does not.
func (k *counts) awaitRole(name string, owns bool) {
	k.await(k.members[name], map[string]string{"runs": fmt.Sprint(owns)}, "runs")
}
