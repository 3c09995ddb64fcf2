package kvtest

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/memberlist/memberlist/cluster"
)

// The second voter crashes soon after it has taken over keys of the first one. For the
// program's own shards, that would be a reason to back off.
func TestSecondCrashFailsOverAsQuickly(t *testing.T) {
	run(t, func(t *testing.T, f *fleet) {
		five := cluster.KVOptions{Voters: []string{"a", "b", "c", "d", "e"}, AllowInMemory: true}
		var members []counting
		var nodes []*cluster.Node
		for _, name := range five.Voters {
			m := f.counting(name, cluster.Options{}, five)
			members, nodes = append(members, m), append(nodes, m.node)
		}
		f.start(nodes...)
		for _, i := range []int{4, 3} {
			time.Sleep(time.Second)
			f.Crash(five.Voters[i])
			ctx, cancel := context.WithTimeout(t.Context(), 3500*time.Millisecond)
			defer cancel()
			for key := range 100 {
				if _, err := members[0].Get(ctx, fmt.Sprint(key)); ctx.Err() != nil {
					t.Fatalf("after the crash of %s: %v", five.Voters[i], err)
				}
			}
		}
	})
}
