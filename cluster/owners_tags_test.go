package cluster_test

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/memberlist/memberlist/cluster"
)

func TestOwnersWithTags(t *testing.T) {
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
