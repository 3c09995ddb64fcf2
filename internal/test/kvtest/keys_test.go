package kvtest

import (
	"context"
	"fmt"
	"iter"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/cluster"
	"github.com/memberlist/memberlist/discover"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/memberlisttest"
)

// severalPages is more keys than two pages have.
const severalPages = 1100

func collect(keys iter.Seq2[string, error]) (list []string, _ error) {
	for key, err := range keys {
		if err != nil {
			return list, err
		}
		list = append(list, key)
	}
	return list, nil
}

func wantKeys(t *testing.T, keys iter.Seq2[string, error], wanted []string) {
	t.Helper()
	if got, err := collect(keys); !slices.Equal(got, wanted) || err != nil {
		t.Errorf("got %d keys and %v, want %d: %.9q", len(got), err, len(wanted), got[:min(len(got), 12)])
	}
}

// fillKeys creates n keys, and returns them.
func fillKeys(t *testing.T, kv *cluster.KV[int64], format string, n int) (keys []string) {
	var puts sync.WaitGroup
	for i := range n {
		keys = append(keys, fmt.Sprintf(format, i))
	}
	for some := range slices.Chunk(keys, 20) {
		puts.Go(func() {
			for _, key := range some {
				want(t, errOf(kv.Put(t.Context(), key, 1, 0)), nil)
			}
		})
	}
	puts.Wait()
	return keys
}

func TestKeysSelectsPrefixAndFrom(t *testing.T) {
	run(t, func(t *testing.T, f *fleet) {
		kv, _ := startAlone[string](f, cluster.Options{})
		ctx, longest := t.Context(), strings.Repeat("\xff", 255)
		wantKeys(t, kv.Keys(ctx, "", ""), nil)
		all := []string{"", "\x00", "ann", "ann/", "ann/1", "ann/2", "ann/\xff", "anna/1", "é", "\xff", longest}
		for _, key := range all {
			want(t, errOf(kv.Put(ctx, key, "", time.Hour)), nil)
		}
		want(t, errOf(kv.Put(ctx, "ann/deleted", "", 0)), nil)
		want(t, kv.Delete(ctx, "ann/deleted"), nil)
		want(t, errOf(kv.Put(ctx, "ann/expired", "", time.Second)), nil)
		time.Sleep(time.Second - time.Microsecond) // Get does not find it either
		for _, prefix := range []string{"", "\x00", "ann/", "ann/1", "b", "\xff", longest} {
			for _, from := range []string{"", "\x00", "ann/1", "ann/1\x00", "b", longest, longest + "\x00"} {
				wanted := slices.DeleteFunc(slices.Clone(all), func(key string) bool { return !strings.HasPrefix(key, prefix) || key < from })
				wantKeys(t, kv.Keys(ctx, prefix, from), wanted)
			}
		}
	})
}

// The keys have the maximum length, so the pages have the maximum size.
func TestKeysOnEachKindOfMember(t *testing.T) {
	for name, o := range map[string]cluster.KVOptions{"voters": withVoters, "split brain": {AllowSplitBrain: true}} {
		t.Run(name, func(t *testing.T) {
			run(t, func(t *testing.T, f *fleet) {
				asClient := o
				asClient.Client = true
				a, b, c := f.counting("a", cluster.Options{}, o), f.counting("b", cluster.Options{}, o), f.counting("c", cluster.Options{}, o)
				client, visitor := f.counting("client", cluster.Options{}, asClient), f.counting("visitor", cluster.Options{Visitor: true}, o)
				f.start(a.node, b.node, c.node, client.node)
				f.start(visitor.node)
				all := fillKeys(t, &a.KV, "%0255d", 600)
				for _, m := range []counting{b, client, visitor} {
					wantKeys(t, m.Keys(t.Context(), "", ""), all)
				}
			})
		})
	}
}

func TestKeysAsksAllOwnersAtOnce(t *testing.T) {
	const roundTrip = 20 * time.Millisecond
	run(t, func(t *testing.T, f *fleet) {
		a, _, _ := f.startVoters(cluster.Options{})
		all := fillKeys(t, &a.KV, "%d", 10)
		f.SetAll(memberlisttest.Conditions{Latency: roundTrip / 2})
		wantKeys(t, a.Keys(t.Context(), "", ""), all) // opens the connections
		begun := time.Now()
		if wantKeys(t, a.Keys(t.Context(), "", ""), all); time.Since(begun) >= 2*roundTrip {
			t.Errorf("a page takes %v, and a round trip %v", time.Since(begun), roundTrip)
		}
	})
}

func TestLoopOverKeysMayBreakAndChangeKV(t *testing.T) {
	run(t, func(t *testing.T, f *fleet) {
		kv, _ := startAlone[int64](f, cluster.Options{})
		ctx, all := t.Context(), fillKeys(t, kv, "k%04d", severalPages)
		keys := kv.Keys(ctx, "k", "")
		for key := range keys {
			if key == all[600] {
				break
			}
		}
		wantKeys(t, keys, all) // a second loop begins again

		var seen []string
		for key, err := range keys {
			want(t, err, nil)
			want(t, kv.Delete(ctx, key), nil)
			seen = append(seen, key)
		}
		if !slices.Equal(seen, all) {
			t.Errorf("a loop that deletes sees %d of %d keys", len(seen), len(all))
		}
		wantKeys(t, keys, nil)
	})
}

func TestKeysYieldsErrorLast(t *testing.T) {
	run(t, func(t *testing.T, f *fleet) {
		kv, node := startAlone[int64](f, cluster.Options{})
		fillKeys(t, kv, "%d", 600)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		var errs []error
		for _, err := range kv.Keys(ctx, "", "") {
			errs = append(errs, err)
			cancel()
		}
		if first := slices.IndexFunc(errs, func(err error) bool { return err != nil }); first != len(errs)-1 {
			t.Fatalf("result %d of %d is the first error", first, len(errs))
		}
		want(t, errs[len(errs)-1], context.Canceled)

		list := func(kv *cluster.KV[int64], prefix, from string) error {
			return errOf(collect(kv.Keys(t.Context(), prefix, from)))
		}
		wantTexts(t, map[string]error{
			"the prefix has 256 bytes":  list(kv, strings.Repeat("k", 256), ""),
			"from has 257 bytes":        list(kv, "", strings.Repeat("k", 257)),
			"Start has not been called": list(cluster.OpenKV[int64](f.node("idle", cluster.Options{}), "values", cluster.KVOptions{}), "", ""),
			"was not opened":            list(new(cluster.KV[int64]), "", ""),
			"OpenKV":                    list(nil, "", ""),
			"was not created with New":  list(cluster.OpenKV[int64](nil, "values", cluster.KVOptions{}), "", ""),
		})
		want(t, node.Close(), nil)
		want(t, list(kv, "", ""), memberlist.ErrShutdown)
	})
}

// Each fault begins between two pages of a loop.
func TestKeysWaitsThroughHandoffsAndFailovers(t *testing.T) {
	longtest.Require(t)
	run(t, func(t *testing.T, f *fleet) {
		a, b, c := f.startVoters(cluster.Options{})
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
		defer cancel()
		all := fillKeys(t, &a.KV, "%04d", severalPages)
		var draining sync.WaitGroup
		defer draining.Wait()
		for _, fault := range []func(){
			func() { f.Partition([]string{"b"}) },
			f.Heal,
			func() { draining.Go(func() { want(t, c.node.Drain(ctx), nil) }) },
			func() { f.Crash("b"); draining.Go(func() { b.node.Close() }) },
		} {
			var got []string
			for key, err := range a.Keys(ctx, "", "") {
				if got = append(got, key); len(got) == 1 {
					fault()
				}
				want(t, err, nil)
			}
			if !slices.Equal(got, all) {
				t.Fatalf("got %d of %d keys", len(got), len(all))
			}
			for range 10 { // while the shards move
				time.Sleep(time.Second)
				wantKeys(t, a.Keys(ctx, "000", ""), all[:10])
			}
		}
	})
}

func TestKeysOfKVForOneMemberFailsOnTwo(t *testing.T) {
	run(t, func(t *testing.T, f *fleet) {
		kv, _ := startAlone[int](f, cluster.Options{})
		wantKeys(t, kv.Keys(t.Context(), "", ""), nil)
		second := f.node("second", cluster.Options{Seeds: discover.Static(f.Addr("alone"))})
		cluster.OpenKV[int](second, "values", cluster.KVOptions{AllowSplitBrain: true})
		f.start(second)
		time.Sleep(10 * time.Second)
		wantTexts(t, map[string]error{"needs KVOptions.Voters": errOf(collect(kv.Keys(t.Context(), "", "")))})
	})
}

// The replica of a member that is cut off lacks the new key, and has the deleted one.
func TestKeysFailsWithoutMajority(t *testing.T) {
	run(t, func(t *testing.T, f *fleet) {
		a, b, _ := f.startVoters(cluster.Options{})
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		want(t, errOf(b.Put(ctx, "deleted", 1, 0)), nil)
		f.Partition([]string{"a"})
		time.Sleep(10 * time.Second)
		want(t, b.Delete(ctx, "deleted"), nil)
		want(t, errOf(b.Put(ctx, "new", 1, 0)), nil)
		want(t, errOf(collect(a.Keys(t.Context(), "", ""))), context.DeadlineExceeded)
		f.Heal()
		wantKeys(t, a.Keys(ctx, "", ""), []string{"new"})
	})
}
