package kvtest

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/memberlist/memberlist/cluster"
)

type intItem = cluster.Item[int]

func TestUpsertSetsKeepsAndRemovesTTL(t *testing.T) {
	run(t, func(t *testing.T, f *fleet) {
		kv, _ := startAlone[int](f, cluster.Options{})
		var last intItem
		for i, c := range []struct {
			change func(*intItem)
			want   time.Duration
		}{
			{func(item *intItem) { item.TTL = time.Hour }, time.Hour},
			{func(*intItem) { time.Sleep(time.Second) }, time.Hour - time.Second},
			{func(item *intItem) { item.TTL = time.Minute; time.Sleep(time.Second) }, time.Minute},
			{func(item *intItem) { item.TTL = 0 }, 0},
			{func(item *intItem) { item.Revision = 1 }, 0},
			{func(item *intItem) { item.TTL = time.Second }, time.Second},
		} {
			item, err := kv.Upsert(t.Context(), "k", func(item *intItem) error {
				if *item != last {
					t.Errorf("call %d begins with %+v, want %+v", i, *item, last)
				}
				item.Value++
				c.change(item)
				return nil
			})
			stored, _ := kv.Get(t.Context(), "k")
			if item.Value != i+1 || item.TTL != c.want || item.Revision <= last.Revision || item != stored || err != nil {
				t.Errorf("call %d returns %+v, %v, and stores %+v, want the TTL %v", i, item, err, stored, c.want)
			}
			last = item
		}
		time.Sleep(time.Second)
		want(t, errOf(kv.Get(t.Context(), "k")), cluster.ErrNotFound)
	})
}

// Another call comes between the read and the write. The callback adds 1 and a minute.
func TestUpsertLosesNoConcurrentChange(t *testing.T) {
	run(t, func(t *testing.T, f *fleet) {
		kv, _ := startAlone[int](f, cluster.Options{})
		ctx := t.Context()
		for key, c := range map[string]struct {
			exists bool
			rival  func(key string) error
			want   intItem
		}{
			"created":  {false, func(key string) error { return errOf(kv.Create(ctx, key, 20, time.Hour)) }, intItem{Value: 21, TTL: 61 * time.Minute}},
			"replaced": {true, func(key string) error { return errOf(kv.Put(ctx, key, 20, time.Second)) }, intItem{Value: 21, TTL: 61 * time.Second}},
			"touched":  {true, func(key string) error { return errOf(kv.Touch(ctx, key, 16*time.Minute)) }, intItem{Value: 11, TTL: 18 * time.Minute}},
			"deleted":  {true, func(key string) error { return kv.Delete(ctx, key) }, intItem{Value: 1, TTL: time.Minute}},
			"expired":  {true, func(string) error { time.Sleep(time.Second); return nil }, intItem{Value: 1, TTL: time.Minute}},
		} {
			if c.exists {
				want(t, errOf(kv.Put(ctx, key, 10, time.Second)), nil)
			}
			calls := 0
			got, err := kv.Upsert(ctx, key, func(item *intItem) error {
				item.Value, item.TTL = item.Value+1, item.TTL+time.Minute
				if calls++; calls == 1 {
					return c.rival(key)
				}
				return nil
			})
			if got.Value != c.want.Value || got.TTL.Round(time.Second) != c.want.TTL || err != nil {
				t.Errorf("%s: got %+v, %v, want %+v", key, got, err, c.want)
			}
		}
	})
}

func TestUpdateBringsNoDeletedKeyBack(t *testing.T) {
	run(t, func(t *testing.T, f *fleet) {
		kv, _ := startAlone[int](f, cluster.Options{})
		ctx := t.Context()
		want(t, errOf(kv.Put(ctx, "k", 1, 0)), nil)
		want(t, errOf(kv.Update(ctx, "k", func(n int) (int, error) { return n, kv.Delete(ctx, "k") })), cluster.ErrNotFound)
		want(t, errOf(kv.Get(ctx, "k")), cluster.ErrNotFound)
	})
}

func TestFailedUpsertChangesNothing(t *testing.T) {
	type item = cluster.Item[any]
	run(t, func(t *testing.T, f *fleet) {
		kv, _ := startAlone[any](f, cluster.Options{MaxBytes: 4096})
		ctx := t.Context()
		first, err := kv.Put(ctx, "present", "first", time.Hour)
		want(t, err, nil)
		set := func(v any, ttl time.Duration) func(*item) error {
			return func(item *item) error { item.Value, item.TTL = v, ttl; return nil }
		}
		panicking := func(key string) (err error) {
			defer func() { err = fmt.Errorf("%v", recover()) }()
			return errOf(kv.Upsert(ctx, key, func(item *item) error { item.Value = 1; panic("a bug") }))
		}
		for _, key := range []string{"present", "absent"} {
			wantTexts(t, map[string]error{
				"must not be negative":     errOf(kv.Upsert(ctx, key, set(1, -time.Second))),
				"a number without a unit":  errOf(kv.Upsert(ctx, key, set(1, 60))),
				"the maximum is 1000000":   errOf(kv.Upsert(ctx, key, set(make([]byte, 1e6), 0))),
				"cannot be stored":         errOf(kv.Upsert(ctx, key, set(make(chan int), 0))),
				"no room":                  errOf(kv.Upsert(ctx, key, set(make([]byte, 5000), 0))),
				"the key has 256 bytes":    errOf(kv.Upsert(ctx, strings.Repeat("k", 256), set(1, 0))),
				"the function is nil":      errOf(kv.Upsert(ctx, key, nil)),
				"out of stock":             errOf(kv.Upsert(ctx, key, func(item *item) error { item.Value = 1; return errors.New("out of stock") })),
				"the key has another":      errOf(kv.Upsert(ctx, key, func(*item) error { return cluster.ErrConflict })),
				"a bug":                    panicking(key),
				"was not opened":           errOf(new(cluster.KV[any]).Upsert(ctx, key, set(1, 0))),
				"OpenKV":                   errOf((*cluster.KV[any])(nil).Upsert(ctx, key, set(1, 0))),
				"was not created with New": errOf(cluster.OpenKV[any](nil, "values", cluster.KVOptions{}).Upsert(ctx, key, set(1, 0))),
			})
		}
		want(t, errOf(kv.Get(ctx, "absent")), cluster.ErrNotFound)
		if item, err := kv.Get(ctx, "present"); item.Revision != first.Revision || err != nil {
			t.Errorf("got %+v, %v, want %+v", item, err, first)
		}
		want(t, errOf(kv.Upsert(ctx, "present", set(1, 0))), nil)
	})
}

// wantTexts checks that each error is certain, and contains its key.
func wantTexts(t *testing.T, errs map[string]error) {
	t.Helper()
	for text, err := range errs {
		if err == nil || !strings.Contains(err.Error(), text) || errors.Is(err, cluster.ErrUncertain) {
			t.Errorf("got the error %v, want one with %q", err, text)
		}
	}
}

func TestUpsertResetsCounter(t *testing.T) {
	run(t, func(t *testing.T, f *fleet) {
		node, ctx := f.node("alone", cluster.Options{}), t.Context()
		counts := cluster.OpenCounters(node, "counts", cluster.KVOptions{})
		f.start(node)
		want(t, errOf(counts.Add(ctx, "k", 7, time.Minute)), nil)
		want(t, errOf(counts.Upsert(ctx, "k", func(item *cluster.Item[int64]) error {
			item.Value, item.TTL = -item.Value, time.Hour
			return nil
		})), nil)
		if item, err := counts.Add(ctx, "k", 1, time.Minute); item.Value != -6 || item.TTL != time.Hour || err != nil {
			t.Errorf("got %+v, %v", item, err)
		}
	})
}
