package kvtest

import (
	"strings"
	"testing"
	"time"

	"github.com/memberlist/memberlist/cluster"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/memberlisttest"
)

// The member c gets packets, but no streams. So it can get shards, but not their values.
func TestOwnerWithoutDataDoesNotAnswer(t *testing.T) {
	longtest.Require(t)
	for name, stop := range map[string]func(*fleet, *cluster.Node){
		"crash": func(f *fleet, _ *cluster.Node) { f.Crash("b") },
		"drain": func(f *fleet, b *cluster.Node) { go b.Drain(f.t.Context()) },
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(t *testing.T, f *fleet) {
				var all []*cluster.KV[string]
				var nodes []*cluster.Node
				for _, name := range voters {
					node := f.node(name, f.seeded(cluster.Options{}))
					all, nodes = append(all, cluster.OpenKV[string](node, "values", withVoters)), append(nodes, node)
				}
				f.start(nodes...)
				time.Sleep(10 * time.Second)
				for _, other := range []string{"a", "b"} {
					f.Link("c", other).Set(memberlisttest.Conditions{Latency: time.Millisecond, Refuse: 1})
					f.Link(other, "c").Set(memberlisttest.Conditions{Latency: time.Millisecond, Refuse: 1})
					f.Break("c", other)
				}
				wantValues := func(confirmed map[string]bool, mayFail bool) {
					forKeys(func(key string) {
						if _, err := all[2].Get(t.Context(), key); confirmed[key] && (err == cluster.ErrNotFound || err != nil && !mayFail) {
							t.Errorf("key %s: %v", key, err)
						}
					})
				}
				confirmed, results := make(map[string]bool), make(chan string, keys)
				forKeys(func(key string) {
					if _, err := all[1].Put(t.Context(), key, strings.Repeat(key, 5000), 0); err == nil {
						results <- key
					}
				})
				for len(results) > 0 {
					confirmed[<-results] = true
				}
				if len(confirmed) == 0 {
					t.Fatal("no value is confirmed")
				}
				stop(f, nodes[1])
				for range 5 {
					wantValues(confirmed, true)
					time.Sleep(5 * time.Second)
				}
				f.SetAll(memberlisttest.Conditions{Latency: time.Millisecond})
				time.Sleep(30 * time.Second)
				wantValues(confirmed, false)
			})
		})
	}
}
