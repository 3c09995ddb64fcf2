package kvtest

// This file tests deploys that add or remove a KV.

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/cluster"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

// wantCalm checks for some time that members are ready, and have no critical problem.
func wantCalm(t *testing.T, d time.Duration, members map[string]counting) {
	t.Helper()
	for end := time.Now().Add(d); time.Now().Before(end) && !t.Failed(); {
		time.Sleep(250 * time.Millisecond)
		for name, c := range members {
			if err := c.node.CheckReady(); err != nil {
				t.Errorf("%s is not ready: %v", name, err)
			}
			for _, p := range c.node.Memberlist().Problems() {
				if p.Severity == memberlist.SeverityCritical {
					t.Errorf("%s has the problem %v", name, p)
				}
			}
		}
	}
}

func TestDeployThatAddsOrRemovesKVIsCalm(t *testing.T) {
	longtest.Require(t)
	for name, order := range map[string][]string{"client first": {"client", "a", "b", "c"}, "client last": {"c", "b", "a", "client"}} {
		t.Run(name, func(t *testing.T) {
			run(t, func(t *testing.T, f *fleet) { addAndRemoveKV(t, f, order) })
		})
	}
}

func addAndRemoveKV(t *testing.T, f *fleet, order []string) {
	members := make(map[string]counting)
	for _, name := range order {
		members[name] = f.withKVs(name, "old")
	}
	f.start(members["a"].node, members["b"].node, members["c"].node, members["client"].node)
	for _, kvs := range [][]string{{"old", "new"}, {"old"}} {
		for _, name := range order {
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
			defer cancel()
			want(t, errors.Join(members[name].node.Drain(ctx), members[name].node.Close()), nil)
			delete(members, name)
			wantCalm(t, 5*time.Second, members)
			members[name] = f.withKVs(name, kvs...)
			f.start(members[name].node)
			wantCalm(t, 18*time.Second, members)
		}
		increment(t, members["client"])
	}
}

func TestFailureDuringDeployIsCritical(t *testing.T) {
	run(t, func(t *testing.T, f *fleet) {
		a, b, c := f.withKVs("a", "new"), f.withKVs("b", "new"), f.withKVs("c")
		f.start(a.node, b.node, c.node)
		increment(t, a)
		f.Crash("b")
		time.Sleep(5 * time.Second)
		if !a.lacksQuorum() {
			t.Errorf("the problems are %v", a.node.Memberlist().Problems())
		}
	})
}

func TestKVThatMostVotersLackIsWarning(t *testing.T) {
	run(t, func(t *testing.T, f *fleet) {
		a := f.withKVs("a", "new")
		f.start(a.node, f.withKVs("b").node, f.withKVs("c").node)
		time.Sleep(5 * time.Second)
		problems := a.node.Memberlist().Problems()
		if len(problems) != 1 || problems[0].Code != memberlist.CodeShardsDiffer || !strings.Contains(problems[0].Text, `"b" "c"`) {
			t.Errorf("the problems are %v", problems)
		}
	})
}

// The names belong to members, but not to those that store the KV.
func TestVotersWithoutKVStopDeploy(t *testing.T) {
	run(t, func(t *testing.T, f *fleet) {
		f.startVoters(cluster.Options{})
		d := f.counting("d", cluster.Options{}, listing("x"))
		f.start(f.withKVs("x").node, d.node)
		time.Sleep(5 * time.Second)
		if err := d.node.CheckReady(); err == nil || !d.lacksQuorum() {
			t.Errorf("CheckReady returns %v, and the problems are %v", err, d.node.Memberlist().Problems())
		}
	})
}

// The third voter first restarts slowly, and then under a wrong name.
func TestMissingVoterIsWarning(t *testing.T) {
	run(t, func(t *testing.T, f *fleet) {
		a, _, c := f.startVoters(cluster.Options{})
		want(t, c.node.Close(), nil)
		time.Sleep(50 * time.Second)
		if problems := a.node.Memberlist().Problems(); slices.ContainsFunc(problems, isWarning) {
			t.Errorf("during a restart, the problems are %v", problems)
		}
		f.start(f.counting("C", cluster.Options{}, withVoters).node)
		time.Sleep(15 * time.Second)
		problems := slices.DeleteFunc(a.node.Memberlist().Problems(), func(p memberlist.Problem) bool { return !isWarning(p) })
		if len(problems) != 1 || problems[0].Code != memberlist.CodeShardsDiffer || !strings.Contains(problems[0].Text, `no members: "c"`) {
			t.Errorf("the problems are %v", problems)
		}
	})
}

func isWarning(p memberlist.Problem) bool { return p.Severity != memberlist.SeverityInfo }
