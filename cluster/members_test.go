package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/cluster"
)

// wantStatus checks that all workers know the status of a member.
func (f *fleet) wantStatus(name string, want cluster.Status, checkError string) {
	f.t.Helper()
	for _, w := range f.all() {
		if m, _ := w.Member(name); m.Status != want || !strings.Contains(m.CheckError, checkError) || (checkError == "") != (m.CheckError == "") {
			f.t.Fatalf("%s lists %s as %v (%q), want %v (%q)", w.name, name, m.Status, m.CheckError, want, checkError)
		}
	}
}

// wantOwners checks which members own keys, according to all workers.
func (f *fleet) wantOwners(want ...string) {
	f.t.Helper()
	for _, w := range f.all() {
		if got := slices.Sorted(slices.Values(w.Owners("key", 100))); !slices.Equal(got, want) {
			f.t.Fatalf("owners according to %s: %q, want %q", w.name, got, want)
		}
	}
}

func TestStatusFollowsCheck(t *testing.T) {
	t.Parallel()
	withFleet(t, 3, 0, func(t *testing.T, f *fleet) {
		failFor := func(w *worker, d time.Duration) {
			f.setCheck(w, errors.New("no database"))
			time.Sleep(d)
		}
		time.Sleep(500 * time.Millisecond) // between two checks
		n1 := f.get("n1")
		for range 3 {
			failFor(n1, 2*time.Second)
			f.wantStatus("n1", cluster.Serving, "")
			f.setCheck(n1, nil)
			time.Sleep(time.Second)
		}
		failFor(n1, 3*time.Second)
		f.wantStatus("n1", cluster.Unhealthy, "no database")
		f.wantProblem(n1, "check_failing", "no database")
		time.Sleep(1500 * time.Millisecond) // two intervals after the status has changed
		f.wantOwners("n0", "n2")
		time.Sleep(500 * time.Millisecond)

		failFor(f.get("n0"), 0)
		failFor(f.get("n2"), 3*time.Second)
		f.wantOwners("n0", "n1", "n2") // nobody is healthy
		if self := n1.Self(); !self.Serves || len(n1.Members(cluster.Filter{Status: cluster.Serving})) != 3 {
			t.Errorf("nobody is healthy, but not all serve: %+v", self)
		}

		f.setCheck(n1, nil)
		time.Sleep(time.Second)
		f.wantStatus("n1", cluster.Unhealthy, "no database")
		time.Sleep(time.Second)
		f.wantStatus("n1", cluster.Serving, "")
		f.wantProblem(n1, "check_failing", "")
		time.Sleep(1500 * time.Millisecond)
		f.wantOwners("n1")
	})
}

func TestBadChecksFail(t *testing.T) {
	t.Parallel()
	withFleet(t, 1, 0, func(t *testing.T, f *fleet) {
		release := make(chan struct{})
		var calls atomic.Int32
		checks := map[string]func(context.Context) error{
			"not returned":         func(context.Context) error { calls.Add(1); <-release; return nil },
			"panicked: boom":       func(context.Context) error { panic("boom") },
			"ended its goroutine":  func(context.Context) error { runtime.Goexit(); return nil },
			"<nil>":                func(context.Context) error { return (*os.PathError)(nil) },
			strings.Repeat("€", 9): func(context.Context) error { return errors.New(strings.Repeat("€", 1e5)) },
		}
		for text, check := range checks {
			if self := f.start(text, cluster.Options{Check: check}).Self(); self.Status != cluster.Unhealthy || len(self.CheckError) > 200 {
				t.Errorf("after Start: %+v", self)
			}
		}
		time.Sleep(time.Minute)
		for text := range checks {
			f.wantStatus(text, cluster.Unhealthy, text)
		}
		if n := calls.Load(); n > 16 {
			t.Errorf("%d calls hang", n)
		}
		close(release)
		time.Sleep(3 * time.Second)
		f.wantStatus("not returned", cluster.Serving, "")
	})
}

func TestOnlyServingMembersOwnKeys(t *testing.T) {
	t.Parallel()
	withFleet(t, 3, 0, func(t *testing.T, f *fleet) {
		f.start("visitor", cluster.Options{Visitor: true})
		slow := f.create("slow", cluster.Options{CheckTimeout: time.Minute, Check: func(ctx context.Context) error { <-ctx.Done(); return nil }})
		if self := slow.Self(); self.Status != cluster.Starting || self.Name != "slow" {
			t.Errorf("before Start: %+v", self)
		}
		go slow.Start(context.Background())
		time.Sleep(20 * time.Second)
		f.wantStatus("slow", cluster.Starting, "")
		f.wantStatus("visitor", cluster.Visiting, "")
		f.setLoss(0.05)
		f.drain(f.get("n1"))
		f.wantStatus("n1", cluster.Draining, "") // at once
		f.wantOwners("n0", "n2")
	})
}

func TestTagsAndWatchMembers(t *testing.T) {
	t.Parallel()
	withFleet(t, 2, 0, func(t *testing.T, f *fleet) {
		n0, n1 := f.get("n0"), f.get("n1")
		role := map[string]string{"role": "worker"}
		setTags := func(w *worker, tags map[string]string) {
			if err := w.SetTags(tags); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Second)
		}
		setTags(n0, role)
		seen := make(chan []string)
		go func() {
			var changes []string
			for c := range n0.WatchMembers(context.Background(), cluster.Filter{Status: cluster.Serving, Tags: role}) {
				changes = append(changes, fmt.Sprint(c.Name, " ", len(c.Tags), " ", c.Gone))
			}
			seen <- changes
		}()
		time.Sleep(time.Second)
		n2 := f.start("n2", cluster.Options{Tags: role})
		time.Sleep(20 * time.Second)
		if m, ok := n1.Member("n2"); !ok || m.Addr.String() != f.net.Addr("n2") || m.Tags["role"] != "worker" {
			t.Errorf("n2 is %+v, %v", m, ok)
		}

		name := cluster.Query[string, string]{Name: "name"}
		for _, w := range f.all() {
			name.Handle(w.Node, func(context.Context, string, string) (string, error) { return w.name, nil })
		}
		var called []string
		for r := range name.CallMatching(t.Context(), n0.Node, cluster.Filter{Tags: role}, "") {
			called = append(called, r.Value)
		}
		if slices.Sort(called); !slices.Equal(called, []string{"n0", "n2"}) {
			t.Errorf("the query has reached %q", called)
		}

		setTags(n1, map[string]string{"role": "web"})
		setTags(n1, role)
		setTags(n1, map[string]string{"role": "worker", "big": strings.Repeat("<", 490)})
		setTags(n1, nil)
		f.remove(n2)
		time.Sleep(time.Second)
		f.remove(n0)
		want := []string{"n0 1 false", "n2 1 false", "n1 1 false", "n1 2 false", "n1 2 true", "n2 1 true"}
		if got := <-seen; !slices.Equal(got, want) {
			t.Errorf("changes: %q, want %q", got, want)
		}
		if err := n0.SetTags(role); !errors.Is(err, memberlist.ErrShutdown) || n0.Members(cluster.Filter{}) != nil {
			t.Errorf("after Close: %v, %v", err, n0.Members(cluster.Filter{}))
		}
	})
}

func TestInvalidServingOptions(t *testing.T) {
	t.Parallel()
	withFleet(t, 0, 0, func(t *testing.T, f *fleet) {
		for text, opts := range map[string]cluster.Options{
			"the maximum is 512": {Tags: map[string]string{"a": strings.Repeat("x", 512)}},
			"key is empty":       {Tags: map[string]string{"": "x"}},
			"not UTF-8":          {Tags: map[string]string{"a": "\xff"}},
			"CheckInterval":      {CheckInterval: 5},
			"CheckTimeout":       {CheckTimeout: -time.Second},
			"Rejoin needs a Dir": {Rejoin: true},
		} {
			if err := f.create(text, opts).Start(t.Context()); err == nil || !strings.Contains(err.Error(), text) {
				t.Errorf("Start returns %v, want %q", err, text)
			}
		}
	})
}

func TestRejoin(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	withFleet(t, 3, 0, func(t *testing.T, f *fleet) {
		members := func(opts cluster.Options) int {
			opts.Dir = dir
			w := f.start("n3", opts)
			defer f.remove(w)
			time.Sleep(20 * time.Second)
			return len(w.Members(cluster.Filter{}))
		}
		seeds := func(context.Context) ([]string, error) { return []string{f.net.Addr("n0")}, nil }
		broken := func(context.Context) ([]string, error) { return nil, errors.New("no DNS") }
		members(cluster.Options{Rejoin: true, Seeds: seeds})
		f.remove(f.get("n0"))
		file := filepath.Join(dir, "members")
		stored, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		os.WriteFile(file, []byte("\ufeff"+strings.ReplaceAll(string(stored), "\n", "\r\n")+"no address:x\n"), 0o600)
		for i, opts := range []cluster.Options{{Rejoin: true, Seeds: seeds}, {Rejoin: true}, {Rejoin: true, Seeds: broken}} {
			if n := members(opts); n != 3 {
				t.Errorf("restart %d: %d members", i, n)
			}
		}
		if n := members(cluster.Options{Seeds: seeds}); n != 1 {
			t.Errorf("without Rejoin: %d members", n)
		}
	})
}

// Gossip alone would miss a member now and then, and Drain would wait for seconds.
func TestChangesReachAllMembersAtOnce(t *testing.T) {
	t.Parallel()
	withFleet(t, 8, 0, func(t *testing.T, f *fleet) {
		for _, w := range f.all() {
			begun := time.Now()
			if f.drain(w); time.Since(begun) > 4*time.Millisecond {
				t.Errorf("Drain of %s takes %v, which is more than two round trips", w.name, time.Since(begun))
			}
		}
	})
}
