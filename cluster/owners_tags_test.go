package cluster_test

import (
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/memberlist/memberlist/cluster"
)

func TestOwnersWithTags(t *testing.T) {
	t.Parallel()
	withFleet(t, 1, 0, func(t *testing.T, f *fleet) {
		gateway, caches := f.get("n0"), map[string]string{"role": "cache"}
		want := func(tags map[string]string, names ...string) {
			t.Helper()
			time.Sleep(10 * time.Second)
			for _, w := range f.all() {
				got := w.OwnersWithTags("key", 9, tags)
				if !slices.Equal(got, gateway.OwnersWithTags("key", 9, tags)) || !slices.Equal(slices.Sorted(slices.Values(got)), names) {
					t.Errorf("%s: the owners with %v are %v, want %v in one order", w.name, tags, got, names)
				}
			}
		}
		want(caches)
		a := f.start("a", cluster.Options{Tags: caches})
		b := f.start("b", cluster.Options{Tags: map[string]string{"role": "cache", "disk": "ssd"}})
		want(caches, "a", "b")
		want(nil, "a", "b", "n0")
		want(map[string]string{"role": "cache", "disk": "ssd"}, "b")
		f.setCheck(a, errors.New("no database"))
		want(caches, "b")
		f.setCheck(b, errors.New("no database"))
		time.Sleep(10 * time.Second)
		if got := gateway.OwnersWithTags("key", 9, caches); len(got) == 0 || slices.Contains(got, "n0") {
			t.Errorf("no cache is healthy, and the owners are %v", got)
		}
		f.setCheck(a, nil)
		f.setCheck(b, nil)
		if err := a.SetTags(nil); err != nil {
			t.Fatal(err)
		}
		want(caches, "b")
	})
}

// A healthy gateway does not hide workers whose checks all fail.
func TestFilterSelectsTheOwnersWithItsTags(t *testing.T) {
	t.Parallel()
	withFleet(t, 1, 0, func(t *testing.T, f *fleet) {
		workers := cluster.Filter{Status: cluster.Serving, Tags: map[string]string{"role": "worker"}}
		a := f.start("a", cluster.Options{Tags: workers.Tags})
		b := f.start("b", cluster.Options{Tags: workers.Tags})
		f.start("visitor", cluster.Options{Visitor: true})
		time.Sleep(10 * time.Second)
		var gone atomic.Int32
		go func() {
			for change := range f.get("n0").WatchMembers(t.Context(), workers) {
				if change.Gone {
					gone.Add(1)
				}
			}
		}()
		want := func(names ...string) {
			t.Helper()
			time.Sleep(20 * time.Second)
			for _, w := range f.all() {
				var serving []string
				for _, m := range w.Members(workers) {
					if serving = append(serving, m.Name); !m.Serves {
						t.Errorf("%s selects %s, which does not serve", w.name, m.Name)
					}
				}
				owners := slices.Sorted(slices.Values(w.OwnersWithTags("key", 9, workers.Tags)))
				if !slices.Equal(serving, names) || !slices.Equal(owners, names) {
					t.Errorf("%s selects %v, and its owners are %v, want %v", w.name, serving, owners, names)
				}
			}
		}
		f.setCheck(a, errors.New("no database"))
		f.setCheck(b, errors.New("no database"))
		want("a", "b")
		f.wantOwners("n0")
		if n := gone.Load(); n > 0 {
			t.Errorf("WatchMembers has reported %d workers as gone", n)
		}
		f.setCheck(b, nil)
		want("b")
	})
}
