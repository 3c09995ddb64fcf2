package main

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/memberlist/memberlist/cluster"
	"github.com/memberlist/memberlist/discover"
	"github.com/memberlist/memberlist/internal/cluster/kv"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

// startVoter starts a member, after open has opened its KVs.
func startVoter(t *testing.T, name string, opts cluster.Options, open func(*cluster.Node)) *shop {
	conf := localConfig(name)
	conf.Label, conf.MayStartEmpty = t.Name(), true
	node := cluster.New(conf, opts)
	t.Cleanup(func() { node.Close() })
	open(node)
	if err := node.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	return &shop{node: node, addr: node.Memberlist().LocalNode().Address()}
}

// want runs a command, and checks that it prints a text. "…" stands for any part of a line.
func (s *shop) want(t *testing.T, command, want string) {
	t.Helper()
	args := strings.Fields(command)
	got := s.run(t, args[0], args[1:]...)
	if !regexp.MustCompile(strings.ReplaceAll(regexp.QuoteMeta(want), "…", ".*")).MatchString(got) ||
		strings.Contains(got, "error: ") != strings.Contains(want, "error: ") {
		t.Errorf("%.80s prints %q, want %q", command, got, want)
	}
}

func TestCommandsChangeKVThroughOwner(t *testing.T) {
	t.Parallel()
	var quotas *cluster.Counters
	s := startVoter(t, "a", cluster.Options{}, func(n *cluster.Node) { quotas = cluster.OpenCounters(n, "quotas", cluster.KVOptions{}) })
	first, err := quotas.Add(t.Context(), "ann", 7, 90*time.Minute)
	if err != nil {
		t.Fatal(err)
	}
	for _, step := range [][2]string{
		{"put quotas ann many", `error: member "a" reads "quotas" as int64, and the value is not JSON` + "\nNothing was written."},
		{"put quotas " + strings.Repeat("k", 256) + " 1", "error: …the maximum is 255\nNothing was written."},
		{"put quota ann 1", `error: found no map "quota"; the members list "quotas" (kv)`},
		{"delete quota ann -kind kv", `error: no member has opened the KV "quota"`},
		{"delete quotas ann -kind lock", "must be map or kv\n…\n…\nerror: "},
		{"maps", "quotas kv 1 "},
		{"maps quotas", "\nann a 1h… 7"},
		{"put quotas ann 8", "\nann a 1h… 8"},
		{"put quotas bob 1 -ttl 9h30m", "\nbob a 9h… 1"},
		{"put quotas bob 2 -ttl 0", "\nbob a none 2"},
		{"put quotas eve 3", "\neve a none 3"},
		{"get quotas bob -json", `{"key":"bob","value":"2","writer":"a"}`},
		{"delete quotas bob -json", `{"existed":true,"key":"bob"}`},
		{"delete quotas bob", `"quotas" had no key with this name`},
		{"get quotas bob", `error: "quotas" has no key with this name`},
	} {
		s.want(t, step[0], step[1])
	}
	if item, err := quotas.Get(t.Context(), "ann"); item.Value != 8 || item.Revision <= first.Revision || item.TTL == 0 || err != nil {
		t.Errorf("got %+v, %v after %+v", item, err, first)
	}
}

func TestMapAndKVWithOneName(t *testing.T) {
	t.Parallel()
	var twin *cluster.KV[string]
	opts := cluster.Options{Dir: t.TempDir()}
	openKV := func(n *cluster.Node) { twin = cluster.OpenKV[string](n, "twin", cluster.KVOptions{}) }
	s := startVoter(t, "a", opts, func(n *cluster.Node) { openKV(n); cluster.OpenMap[string](n, "twin") })
	s.want(t, "put twin old map", "unless you pass -kind kv")
	s.want(t, "put twin new kv -kind kv", "\nnew a none kv")
	s.want(t, "get twin old", " map")
	s.want(t, "get twin new", " kv")
	s.want(t, "delete twin new", `error: the KV "twin" has this key`)
	if err := s.node.Close(); err != nil {
		t.Fatal(err)
	}

	s = startVoter(t, "a", opts, openKV) // the map is only left in the directory
	s.want(t, "maps twin", "\nnew a none kv")
	s.want(t, "get twin old -kind map", " map")
	s.want(t, "delete twin new -json", `"existed":true`)
	if _, err := twin.Get(t.Context(), "new"); !errors.Is(err, cluster.ErrNotFound) {
		t.Errorf("after delete: %v", err)
	}
}

func TestCommandsNeedMajorityOfVoters(t *testing.T) {
	longtest.Require(t)
	t.Parallel()
	open := func(n *cluster.Node) {
		cluster.OpenCounters(n, "quotas", cluster.KVOptions{Voters: []string{"a", "b", "c"}, AllowInMemory: true})
	}
	a := startVoter(t, "a", cluster.Options{}, open)
	seeded := cluster.Options{Seeds: discover.Static(a.addr)}
	b, client := startVoter(t, "b", seeded, open), startVoter(t, "client", seeded, open)
	client.want(t, "put quotas ann 7", " none 7")
	client.want(t, "get quotas ann", " none 7")
	_ = b.node.Close() // its keys have no next owner
	const cause = `error: cluster: KV "quotas": the call has not run …have not opened the KV: "b" "c"` + "\n"
	client.want(t, "delete quotas ann -timeout 3s", cause+"Nothing was written.")
	client.want(t, "get quotas ann -timeout 3s", cause+"-force reads")
	client.want(t, "get quotas ann -force", " none 7")
}

func TestDeleteFreesLock(t *testing.T) {
	t.Parallel()
	var locks *cluster.Locks
	s := startVoter(t, "a", cluster.Options{}, func(n *cluster.Node) { locks = cluster.OpenLocks(n, "locks", cluster.KVOptions{}) })
	err := locks.Do(t.Context(), "nightly", func(held context.Context, _ uint64) error {
		s.want(t, "get locks nightly -raw", `"a `)
		s.want(t, "delete locks nightly -json", `"existed":true`)
		<-held.Done()
		return nil
	})
	if !errors.Is(err, cluster.ErrLockLost) {
		t.Errorf("the holder got %v", err)
	}
	if err := locks.Do(t.Context(), "nightly", func(context.Context, uint64) error { return nil }); err != nil {
		t.Error(err)
	}
}

// scriptedKV answers each call with the next error.
type scriptedKV []error

func (s *scriptedKV) Owner(string) string { return "a" }

func (s *scriptedKV) Call(context.Context, string, kv.Request) (kv.State, error) {
	err := (*s)[0]
	if len(*s) > 1 {
		*s = (*s)[1:]
	}
	return kv.State{Revision: 1}, err
}

func TestOutcomeOfChangeIsClear(t *testing.T) {
	uncertain := fmt.Errorf("%w: %w", cluster.ErrUncertain, context.DeadlineExceeded)
	for want, script := range map[string]scriptedKV{
		"<nil>":                         {cluster.ErrNotFound, cluster.ErrConflict, cluster.ErrConflict, nil},
		"It may still take effect":      {nil, uncertain},
		"exceeded\nNothing was written": {context.DeadlineExceeded},
		"keep changing the key":         {nil, cluster.ErrConflict},
		"has just expired":              {nil, cluster.ErrNotFound},
	} {
		_, err := (&visitedKV{KVClient: &script}).replace(t.Context(), "key", "value")
		if got := fmt.Sprint(withOutcome(err)); !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
