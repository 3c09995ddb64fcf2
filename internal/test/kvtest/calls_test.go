package kvtest

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/cluster"
)

func TestRevisions(t *testing.T) {
	run(t, func(t *testing.T, f *fleet) {
		kv, _ := startAlone[string](f, cluster.Options{})
		ctx := t.Context()
		first, err := kv.Create(ctx, "k", "one", 0)
		want(t, err, nil)
		if current, err := kv.Create(ctx, "k", "two", 0); current != first || err != cluster.ErrConflict {
			t.Errorf("a second Create returns %+v, %v", current, err)
		}
		second, err := kv.CompareAndSwap(ctx, "k", first.Revision, "two")
		want(t, err, nil)
		if current, err := kv.CompareAndSwap(ctx, "k", first.Revision, "three"); current != second || err != cluster.ErrConflict {
			t.Errorf("a stale CompareAndSwap returns %+v, %v", current, err)
		}
		want(t, kv.CompareAndDelete(ctx, "k", first.Revision), cluster.ErrConflict)
		want(t, kv.CompareAndDelete(ctx, "k", second.Revision), nil)
		want(t, errOf(kv.CompareAndSwap(ctx, "k", second.Revision, "three")), cluster.ErrNotFound)
		want(t, kv.Delete(ctx, "k"), nil)

		revisions := []uint64{0, first.Revision, second.Revision}
		for _, key := range []string{"k", "fresh", "fresh"} {
			item, err := kv.Put(ctx, key, "", time.Second)
			want(t, err, nil)
			revisions = append(revisions, item.Revision)
			time.Sleep(5 * time.Minute) // the expired key is forgotten
		}
		if !slices.IsSorted(revisions) || len(slices.Compact(slices.Clone(revisions))) != len(revisions) {
			t.Errorf("the revisions do not rise: %v", revisions)
		}
	})
}

func TestTTLs(t *testing.T) {
	run(t, func(t *testing.T, f *fleet) {
		kv, _ := startAlone[int](f, cluster.Options{})
		ctx, increment := t.Context(), func(n int) (int, error) { return n + 1, nil }
		first, err := kv.Put(ctx, "k", 1, time.Minute)
		want(t, err, nil)
		time.Sleep(50 * time.Second)
		if item, err := kv.Touch(ctx, "k", time.Minute); item.Revision != first.Revision || item.TTL < time.Minute || err != nil {
			t.Errorf("Touch returns %+v, %v", item, err)
		}
		time.Sleep(59 * time.Second)
		if item, err := kv.Update(ctx, "k", increment); item.Value != 2 || item.TTL > 5*time.Second || err != nil {
			t.Errorf("Update returns %+v, %v", item, err)
		}
		time.Sleep(5 * time.Second)
		want(t, errOf(kv.Update(ctx, "k", increment)), cluster.ErrNotFound)
		want(t, errOf(kv.Touch(ctx, "k", time.Minute)), cluster.ErrNotFound)

		want(t, errOf(kv.Put(ctx, "k", 1, time.Minute)), nil)
		want(t, errOf(kv.Touch(ctx, "k", math.MaxInt64)), nil)
		if item, err := kv.Get(ctx, "k"); item.TTL < 30*365*24*time.Hour || err != nil {
			t.Errorf("after the longest TTL: %+v, %v", item, err)
		}
	})
}

func TestQuotaHasFixedWindow(t *testing.T) {
	run(t, func(t *testing.T, f *fleet) {
		a, b, _ := f.startVoters(cluster.Options{})
		if item, err := a.AddUpTo(t.Context(), "k", 4, 3, time.Minute); item.TTL != time.Minute || err != cluster.ErrLimit {
			t.Errorf("more than the whole quota returns %+v, %v", item, err)
		}
		want(t, errOf(b.Get(t.Context(), "k")), cluster.ErrNotFound)
		var counts []int64
		for range 7 {
			item, err := b.AddUpTo(t.Context(), "k", 1, 3, time.Minute)
			if counts = append(counts, item.Value); err != nil {
				want(t, err, cluster.ErrLimit)
			}
			time.Sleep(13 * time.Second)
		}
		if !slices.Equal(counts, []int64{1, 2, 3, 3, 3, 1, 2}) {
			t.Errorf("the counts are %v", counts)
		}
		want(t, errOf(a.Add(t.Context(), "k", math.MaxInt64, 0)), cluster.ErrLimit)
	})
}

func TestInvalidCallsChangeNothing(t *testing.T) {
	run(t, func(t *testing.T, f *fleet) {
		kv, node := startAlone[any](f, cluster.Options{MaxBytes: 4096})
		ctx, failure := t.Context(), errors.New("out of stock")
		first, err := kv.Put(ctx, "k", "first", time.Hour)
		want(t, err, nil)
		canceled, cancel := context.WithCancel(ctx)
		cancel()
		wantTexts(t, map[string]error{
			"must not be negative":      errOf(kv.Put(ctx, "k", 1, -time.Second)),
			"a number without a unit":   errOf(kv.Put(ctx, "k", 1, 60)),
			"must be positive":          errOf(kv.Touch(ctx, "k", 0)),
			"the key has 256 bytes":     errOf(kv.Put(ctx, strings.Repeat("k", 256), 1, 0)),
			"the maximum is 1000000":    errOf(kv.Put(ctx, "k", make([]byte, 1e6), 0)),
			"cannot be stored":          errOf(kv.Put(ctx, "k", make(chan int), 0)),
			"no room":                   errOf(kv.Put(ctx, "k", make([]byte, 5000), 0)),
			"the function is nil":       errOf(kv.Update(ctx, "k", nil)),
			"out of stock":              errOf(kv.Update(ctx, "k", func(any) (any, error) { return 1, failure })),
			"has returned too late":     errOf(kv.Update(ctx, "k", func(any) (any, error) { time.Sleep(11 * time.Second); return 1, nil })),
			"Start has not been called": cluster.OpenKV[int](f.node("idle", cluster.Options{}), "values", cluster.KVOptions{}).Delete(ctx, "k"),
			"context canceled":          kv.Delete(canceled, "k"),
			"was not opened":            errOf(new(cluster.KV[int]).Update(ctx, "k", func(int) (int, error) { return 1, nil })),
			"OpenCounters":              errOf((*cluster.Counters)(nil).Add(ctx, "k", 1, 0)),
			"was not created with New":  cluster.OpenKV[int](nil, "values", cluster.KVOptions{}).Delete(ctx, "k"),
		})
		if item, err := kv.Get(ctx, "k"); item.Revision != first.Revision || err != nil {
			t.Errorf("got %+v, %v, want %+v", item, err, first)
		}
		want(t, node.Close(), nil)
		want(t, kv.Delete(ctx, "k"), memberlist.ErrShutdown)
	})
}

func TestLargestValueFitsWithLargestKey(t *testing.T) {
	run(t, func(t *testing.T, f *fleet) {
		var all []*cluster.KV[string]
		var nodes []*cluster.Node
		for _, name := range voters {
			node := f.node(name, f.seeded(cluster.Options{}))
			all, nodes = append(all, cluster.OpenKV[string](node, strings.Repeat("n", 60), withVoters)), append(nodes, node)
		}
		f.start(nodes...)
		key, value := strings.Repeat("\xff", 255), strings.Repeat("\x00", 1e6)
		for i, kv := range all {
			want(t, errOf(kv.Put(t.Context(), key, value, 0)), nil)
			if item, err := all[(i+1)%3].Get(t.Context(), key); item.Value != value || err != nil {
				t.Errorf("got %d bytes, and %v", len(item.Value), err)
			}
		}
	})
}

// The members run three versions of a program.
func TestOtherTypes(t *testing.T) {
	type older struct{ Name string }
	type newer struct{ Name, Email string }
	run(t, func(t *testing.T, f *fleet) {
		a, b, c := f.node("a", f.seeded(cluster.Options{})), f.node("b", f.seeded(cluster.Options{})), f.node("c", f.seeded(cluster.Options{}))
		old, next, counts := cluster.OpenKV[older](a, "users", withVoters), cluster.OpenKV[newer](b, "users", withVoters), cluster.OpenCounters(c, "users", withVoters)
		f.start(a, b, c)
		ctx := t.Context()
		want(t, errOf(next.Put(ctx, "k", newer{"ann", "ann@example.com"}, 0)), nil)
		want(t, errOf(old.Update(ctx, "k", func(older) (older, error) { return older{"Ann"}, nil })), nil)
		want(t, errOf(old.Upsert(ctx, "k", func(item *cluster.Item[older]) error { item.TTL = time.Hour; return nil })), nil)
		want(t, errOf(counts.Add(ctx, "k", 1, 0)), cluster.ErrUndecodable)
		want(t, errOf(counts.Update(ctx, "k", func(int64) (int64, error) { return 1, nil })), cluster.ErrUndecodable)
		if item, err := next.Get(ctx, "k"); item.Value != (newer{"Ann", "ann@example.com"}) || err != nil {
			t.Errorf("got %+v, %v", item, err)
		}
		item, err := counts.Get(ctx, "k")
		want(t, err, cluster.ErrUndecodable)
		want(t, errOf(counts.CompareAndSwap(ctx, "k", item.Revision, 1)), nil)
	})
}

func TestInvalidOptionsFailStart(t *testing.T) {
	type options = cluster.KVOptions
	for i, c := range []struct {
		name string
		o    options
		text string
	}{
		{"", withVoters, "1 to 60 bytes"},
		{strings.Repeat("n", 61), withVoters, "1 to 60 bytes"},
		{"\xff", withVoters, "UTF-8"},
		{"n", options{}, "KVOptions.Voters to three members with stable names, or else AllowSplitBrain"},
		{"n", options{Voters: []string{}}, "KVOptions.Voters"},
		{"n", options{Voters: voters, AllowSplitBrain: true}, "both Voters and AllowSplitBrain"},
		{"n", options{Voters: voters, Client: true}, "cannot be a client"},
		{"n", options{Voters: voters}, `the voter "a" has no Options.Dir`},
		{"n", options{Voters: []string{"a", "b", ""}}, "empty name"},
		{"n", options{Voters: []string{"a", "b", "a"}}, "a name twice"},
		{"n", options{Voters: voters, Lease: 5}, "the lease is 5ns"},
		{"n", options{Voters: voters, Lease: -time.Second}, "the lease is -1s"},
		{"n", options{AllowSplitBrain: true, Lease: time.Second}, "Voters is empty"},
		{"taken", options{AllowSplitBrain: true}, "other options"},
	} {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			run(t, func(t *testing.T, f *fleet) {
				node := f.node("a", f.seeded(cluster.Options{}))
				cluster.OpenKV[int](node, "taken", withVoters)
				kv := cluster.OpenKV[int](node, c.name, c.o)
				for _, err := range []error{node.Start(t.Context()), kv.Delete(t.Context(), "k")} {
					if err == nil || !strings.Contains(err.Error(), c.text) {
						t.Errorf("got the error %v, want one with %q", err, c.text)
					}
				}
			})
		})
	}
}

func TestNames(t *testing.T) {
	run(t, func(t *testing.T, f *fleet) {
		node, ctx := f.node("a", cluster.Options{}), t.Context()
		kv, plain := cluster.OpenKV[int64](node, "n", cluster.KVOptions{}), cluster.OpenMap[int64](node, "n")
		f.start(node)
		want(t, plain.Put("k", 100), nil)
		want(t, errOf(kv.Put(ctx, "k", 1, 0)), nil)
		if item, err := cluster.OpenCounters(node, "n", cluster.KVOptions{}).Add(ctx, "k", 1, 0); item.Value != 2 || err != nil {
			t.Errorf("a second call of Open sees %+v, %v", item, err)
		}
		want(t, cluster.OpenKV[string](node, "n", cluster.KVOptions{}).Delete(ctx, "k"), cluster.ErrInvalidName)
		if err := cluster.OpenKV[int](node, "late", cluster.KVOptions{}).Delete(ctx, "k"); err == nil || !strings.Contains(err.Error(), "before Start") {
			t.Errorf("a KV that is opened after Start returns %v", err)
		}
		var shown []string
		for _, s := range node.Inspect(1) {
			shown = append(shown, fmt.Sprint(s.Kind, " ", s.Name, " ", s.Entries[0].Key, "=", s.Entries[0].Value))
		}
		if !slices.Equal(shown, []string{"kv n k=2", "map n k=100"}) {
			t.Errorf("Inspect shows %q", shown)
		}
	})
}

// Concurrent calls share requests, whose responses cannot hold all of these values.
func TestConcurrentReadsOfLargeValues(t *testing.T) {
	run(t, func(t *testing.T, f *fleet) {
		kv, _ := startAlone[string](f, cluster.Options{})
		valueOf := func(key string) string { return key + strings.Repeat("v", 999_000) }
		forKeys(func(key string) { want(t, errOf(kv.Put(t.Context(), key, valueOf(key), time.Minute)), nil) })
		forKeys(func(key string) {
			if item, err := kv.Touch(t.Context(), key, time.Hour); item.Value != valueOf(key) || err != nil {
				t.Errorf("key %s: got %d bytes, and %v", key, len(item.Value), err)
			}
			if item, err := kv.Create(t.Context(), key, "", 0); item.Value != valueOf(key) || err != cluster.ErrConflict {
				t.Errorf("key %s: got %d bytes, and %v", key, len(item.Value), err)
			}
		})
	})
}

func TestCanceledCallFailsNoOtherCall(t *testing.T) {
	run(t, func(t *testing.T, f *fleet) {
		a, _, _ := f.startVoters(cluster.Options{})
		forKeys(func(key string) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond) // less than a round trip
			defer cancel()
			if key[len(key)-1]%2 == 0 {
				want(t, errOf(a.Add(ctx, key, 1, 0)), cluster.ErrUncertain)
			} else {
				want(t, errOf(a.Add(t.Context(), key, 1, 0)), nil)
			}
		})
	})
}

func TestUpdateThatKeepsLosingSaysSo(t *testing.T) {
	run(t, func(t *testing.T, f *fleet) {
		kv, _ := startAlone[int](f, cluster.Options{})
		want(t, errOf(kv.Put(t.Context(), "k", 0, 0)), nil)
		_, err := kv.Update(t.Context(), "k", func(n int) (int, error) { return n, errOf(kv.Put(t.Context(), "k", n+1, 0)) })
		if want(t, err, context.DeadlineExceeded); !strings.Contains(fmt.Sprint(err), "keep changing the key") {
			t.Errorf("got the error %v", err)
		}
	})
}
