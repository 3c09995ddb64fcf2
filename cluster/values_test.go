package cluster

import (
	"testing"
	"time"
)

// A value with a lifetime must be there until it ends, and then disappear on
// all nodes.
func TestPutTTL(t *testing.T) {
	t.Parallel()
	run(t, 2, func(t *testing.T, c *testCluster) {
		maps := openMaps(c.nodes)
		if err := maps[0].PutTTL("tea", price{250}, 5*time.Minute); err != nil {
			t.Fatal(err)
		}
		time.Sleep(4 * time.Minute)
		c.waitForValue(0, maps, "tea", 250)
		time.Sleep(2 * time.Minute)
		c.waitForValue(0, maps, "tea", 0)
	})
}

// Another program has stored a text under a key. For a map of numbers, Watch
// must report this key as deleted, and continue with the next one.
func TestWatchUndecodableValue(t *testing.T) {
	t.Parallel()
	run(t, 2, func(t *testing.T, c *testCluster) {
		texts, numbers := OpenMap[string](c.nodes[0], "m"), OpenMap[int](c.nodes[1], "m")
		changes := numbers.Watch(t.Context())
		put := func(key, text string) {
			if err := texts.Put(key, text); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Second)
		}
		put("a", "text")
		var got []Change[int]
		for change := range changes {
			got = append(got, change)
			if len(got) == 2 {
				break
			}
			c.nodes[0].Close()
			if err := numbers.Put("b", 7); err != nil {
				t.Fatal(err)
			}
		}
		if !got[0].Deleted || got[0].Key != "a" || got[0].Value != 0 || got[1].Deleted || got[1].Value != 7 {
			t.Errorf("got %+v, want a as deleted, and then b with 7", got)
		}
	})
}
