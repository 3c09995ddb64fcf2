package kvtest

// This file tests what errors, problems and log lines say when a KV fails.

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/memberlist/memberlist/cluster"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

// sharedLog is the log of all nodes of a fleet.
type sharedLog struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *sharedLog) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

func (l *sharedLog) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

// internals matches what the user of a KV has never heard of. The codes of problems stay.
var internals = regexp.MustCompile(`(?i)\bshards?\b|kv/`)

// wantText checks that a text has all parts, and no internals.
func wantText(t *testing.T, text any, parts ...string) {
	t.Helper()
	got := fmt.Sprint(text)
	if internals.MatchString(got) || slices.ContainsFunc(parts, func(p string) bool { return !strings.Contains(got, p) }) {
		t.Errorf("got %s\nwant %q, and nothing about shards", got, parts)
	}
}

// failure returns the error of a call that waits briefly.
func (c counting) failure(t *testing.T) error {
	ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
	defer cancel()
	return errOf(c.Add(ctx, "key", 1, 0))
}

// wantOutage checks that calls have certainly not run, and that their error and a critical
// problem name the KV and the cause.
func wantOutage(t *testing.T, cause string, members ...counting) {
	t.Helper()
	for _, m := range members {
		err := m.failure(t)
		want(t, err, cluster.ErrNotAdmitted)
		want(t, err, context.DeadlineExceeded)
		wantText(t, err, `cluster: KV "counts": `, cause)
		wantText(t, m.node.CheckReady())
		wantText(t, m.node.Memberlist().Problems(), `KV "counts": `, "no_quorum critical")
	}
}

// stop drains and closes a member, and checks the errors.
func (c counting) stop(t *testing.T) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
	defer cancel()
	wantText(t, c.node.Drain(ctx))
	wantText(t, c.node.Close())
}

func (f *fleet) startClient() counting {
	client := f.counting("client", cluster.Options{}, withVoters)
	f.start(client.node)
	return client
}

// outageTime is longer than it takes to report any outage.
const outageTime = 25 * time.Second

func TestFailuresSpeakOfTheKV(t *testing.T) {
	for name, scenario := range map[string]func(*testing.T, *fleet){
		"most voters are lost": func(t *testing.T, f *fleet) {
			a, b, c := f.startVoters(withDir)
			client := f.startClient()
			f.cutPower(b.node, c.node)
			for range 10 {
				wantText(t, a.failure(t), `KV "counts"`)
				wantText(t, client.failure(t), `KV "counts"`)
			}
			time.Sleep(outageTime)
			wantOutage(t, `have not opened the KV: "b" "c"`, a, client)
			a.stop(t)
		},
		"an empty voter waits for a lost one": func(t *testing.T, f *fleet) {
			longtest.Require(t)
			a, b, c := f.startVoters(withDir)
			client := f.startClient()
			f.cutPower(b.node, c.node)
			delete(f.disks, "b")
			time.Sleep(10 * time.Second)
			b = f.counting("b", withDir, withVoters)
			f.start(b.node)
			time.Sleep(outageTime)
			wantOutage(t, `"b" have started without their data, and these missing ones may have the only copy of confirmed writes: "c"`, a, b, client)
			a.stop(t)
		},
		"two voters are restored from a backup": func(t *testing.T, f *fleet) {
			longtest.Require(t)
			a, b, c := f.startVoters(withDir)
			a.stop(t)
			time.Sleep(5 * time.Second)
			want(t, errOf(c.Add(t.Context(), "key", 1, 0)), nil)
			b.stop(t)
			c.stop(t)
			f.disks["b"] = f.disks["a"].AfterKill()
			a, b = f.counting("a", withDir, withVoters), f.counting("b", withDir, withVoters)
			f.start(a.node, b.node)
			client := f.startClient()
			time.Sleep(outageTime)
			wantOutage(t, "memberlist remove", a, b)
			wantText(t, client.failure(t), "memberlist remove")
		},
		"a voter runs alone": func(t *testing.T, f *fleet) {
			a := f.counting("a", withDir, withVoters)
			f.start(a.node)
			time.Sleep(outageTime)
			wantOutage(t, `"b" "c". Start them. A program that is meant to run alone`, a)
			if err := a.failure(t); strings.Contains(err.Error(), "seeds") {
				t.Errorf("the error advises on seeds: %v", err)
			}
		},
		"the lists of voters conflict": func(t *testing.T, f *fleet) {
			longtest.Require(t)
			a, _, _ := f.startVoters(withDir)
			d := f.counting("d", withDir, cluster.KVOptions{Voters: []string{"d"}})
			f.start(d.node)
			time.Sleep(outageTime)
			wantOutage(t, "Give all members the same voters", a, d)
		},
		"all voters drain": func(t *testing.T, f *fleet) {
			a, b, c := f.startVoters(withDir)
			for _, m := range []counting{a, b, c} {
				want(t, m.node.Drain(t.Context()), nil)
			}
			wantText(t, a.failure(t), "no voter takes its keys")
		},
		"a voter is cut off": func(t *testing.T, f *fleet) {
			a, _, _ := f.startVoters(withDir)
			f.Partition([]string{"a"}, []string{"b", "c"})
			var calls sync.WaitGroup
			for i := range 10 { // they share requests
				calls.Go(func() { wantText(t, errOf(a.Add(t.Context(), fmt.Sprint(i), 1, 0)), `KV "counts"`) })
			}
			calls.Wait()
			a.stop(t)
		},
		"a disk fails": func(t *testing.T, f *fleet) {
			f.startVoters(withDir)
			defer f.fail("a")()
			time.Sleep(20 * time.Second)
			wantText(t, f.log, "until this node's disk has recovered kv=counts")
		},
		"the store is full": func(t *testing.T, f *fleet) {
			values, _ := startAlone[string](f, cluster.Options{MaxBytes: 4096})
			want(t, errOf(values.Put(t.Context(), "key", strings.Repeat("x", 5000), 0)), cluster.ErrFull)
			time.Sleep(time.Second)
			wantText(t, f.log, "kv=values")
		},
		"too many are opened": func(t *testing.T, f *fleet) {
			node := f.node("a", withDir)
			for i := range 33 {
				cluster.OpenCounters(node, fmt.Sprint(i), withVoters)
			}
			wantText(t, node.Start(t.Context()), `KV "32": a node can open at most 32`)
		},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(t *testing.T, f *fleet) {
				scenario(t, f)
				for line := range strings.Lines(f.log.String()) {
					wantText(t, line)
				}
			})
		})
	}
}
