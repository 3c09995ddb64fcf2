package cluster

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/testutil/testbed"
)

// Start refuses numbers without a unit. It accepts 0, which means the default.
func TestOptionsWithoutUnit(t *testing.T) {
	for name, tc := range map[string]struct {
		opts Options
		want string // part of the error; "" for none
	}{
		"defaults":                  {Options{}, ""},
		"ordinary values":           {Options{BootstrapTimeout: time.Second, LeaveTimeout: time.Second, TombstoneTTL: time.Hour, MaxBytes: 1 << 20}, ""},
		"BootstrapTimeout 10":       {Options{BootstrapTimeout: 10}, "BootstrapTimeout is 10ns, but the minimum is 1ms"},
		"LeaveTimeout 5":            {Options{LeaveTimeout: 5}, "as in 5*time.Second"},
		"LeaveTimeout -1":           {Options{LeaveTimeout: -1}, "LeaveTimeout is -1ns"},
		"TombstoneTTL 86400":        {Options{TombstoneTTL: 86400}, "TombstoneTTL is 86.4µs"},
		"MaxBytes 64, meant as MiB": {Options{MaxBytes: 64}, "write 64<<20"},
		"MaxBytes -1":               {Options{MaxBytes: -1}, "MaxBytes is -1"},
		"MinMembers -1":             {Options{MinMembers: -1}, "MinMembers is -1"},
	} {
		network := testbed.Network(t)
		n := New(network.Config("a"), tc.opts)
		err := n.Start(t.Context())
		if tc.want == "" && err != nil || tc.want != "" && (err == nil || !strings.Contains(err.Error(), tc.want)) {
			t.Errorf("%s: Start returns %v, want %q", name, err, tc.want)
		}
		if err := n.Close(); err != nil {
			t.Error(err)
		}
	}
}

// The methods that take a duration refuse a number without a unit.
func TestTimesWithoutUnit(t *testing.T) {
	n := New(testbed.Network(t).Config("a"), Options{})
	defer n.Close()
	values := OpenMap[int](n, "values")
	for ttl, accepted := range map[time.Duration]bool{0: true, time.Minute: true, -1: true, 30: false} {
		if err := values.PutTTL("key", 1, ttl); (err == nil) != accepted {
			t.Errorf("PutTTL with %v returns %v", ttl, err)
		}
		if err := values.UpdateTTL("key", ttl, func(int, bool) (int, error) { return 1, nil }); (err == nil) != accepted {
			t.Errorf("UpdateTTL with %v returns %v", ttl, err)
		}
	}
	n.Quorum([]string{"a"}, 0)
	n.Quorum([]string{"a"}, time.Minute)
	if n.startErr != nil {
		t.Error(n.startErr)
	}
	n.Quorum([]string{"a"}, 10)
	if err := n.Start(t.Context()); err == nil || !strings.Contains(err.Error(), "grace period is 10ns") {
		t.Errorf("after Quorum with 10ns, Start returns %v", err)
	}
}

// A missing function, and a Node that is nil or that New has not created, are
// errors, not panics.
func TestNilArguments(t *testing.T) {
	n := New(testbed.Network(t).Config("a"), Options{})
	defer n.Close()
	var query = Query[int, int]{Name: "double"}
	var nobody []error
	for r := range query.CallAll(t.Context(), nil, 1) {
		nobody = append(nobody, r.Err)
	}
	_, callErr := query.Call(t.Context(), nil, "a", 1)
	for what, err := range map[string]error{
		"Call":         callErr,
		"CallAll":      errors.Join(nobody...),
		"Handle":       query.Handle(nil, func(context.Context, string, int) (int, error) { return 0, nil }),
		"no handler":   query.Handle(n, nil),
		"Put":          OpenMap[int](nil, "values").Put("key", 1),
		"zero Node":    OpenMap[int](new(Node), "values").Put("key", 1),
		"Set":          OpenMemberMap[int](nil, "values").Set(1),
		"Publish":      OpenTopic[int](nil, "values").Publish(1),
		"Update(nil)":  OpenMap[int](n, "values").Update("key", nil),
		"without conf": New(nil, Options{}).Start(t.Context()),
	} {
		if err == nil || !strings.HasPrefix(err.Error(), "cluster: ") {
			t.Errorf("%s: %v", what, err)
		}
	}
	if v, ok := OpenMap[int](nil, "values").Get("key"); ok {
		t.Errorf("a map without a Node has the value %v", v)
	}
}

// Start refuses a name that is too long for a key of a MemberMap.
func TestLongName(t *testing.T) {
	for length, accepted := range map[int]bool{255: true, 256: false} {
		n := New(testbed.Network(t).Config(strings.Repeat("n", length)), Options{})
		if err := n.Start(t.Context()); (err == nil) != accepted {
			t.Errorf("with a name of %d bytes, Start returns %v", length, err)
		}
		if err := n.Close(); err != nil {
			t.Error(err)
		}
	}
}

// Programs may compare this error by ==, so it is not wrapped.
func TestTooLongData(t *testing.T) {
	n := New(testbed.Network(t).Config("a"), Options{})
	defer n.Close()
	values := OpenMap[string](n, "values")
	_, callErr := Query[string, int]{Name: "length"}.Call(t.Context(), n, "a", strings.Repeat("v", 1<<20+1))
	for what, err := range map[string]error{
		"key":     values.Put(strings.Repeat("k", 256), "v"),
		"value":   values.Put("k", strings.Repeat("v", 1<<20+1)),
		"request": callErr,
	} {
		if !errors.Is(err, memberlist.ErrMessageTooLarge) {
			t.Errorf("too long %s: %v", what, err)
		}
	}
}

// A test may restart a node on a new network with the same seed. Its peers and its
// data directory must still see another process.
func TestSeedDoesNotRepeatIdentity(t *testing.T) {
	process := func() uint64 { return New(testbed.Network(t).Config("a"), Options{}).store.Process }
	if first, second := process(), process(); first == second {
		t.Errorf("two nodes are the process %d", first)
	}
}

// A voter is a member's name, so both must be trimmed alike.
func TestOnlyNamesThatAreTextAreTrimmed(t *testing.T) {
	for given, want := range map[string]string{" a\n": "a", " \x00\x8c\n": " \x00\x8c\n"} {
		conf := testbed.Network(t).Config("a")
		conf.Name = given
		n := New(conf, Options{})
		defer n.Close()
		if name, voter := n.Self().Name, WithQuorum([]string{given}, 0).voters[0]; name != want || voter != want {
			t.Errorf("%q is %q as a member and %q as a voter, want %q", given, name, voter, want)
		}
	}
}
