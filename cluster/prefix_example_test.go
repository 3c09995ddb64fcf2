package cluster_test

import (
	"context"
	"fmt"
	"log"
	"time"

	"github.com/memberlist/memberlist/cluster"
	"github.com/memberlist/memberlist/memberlisttest"
)

// One map holds the sessions of all tenants, and a watch follows those of one.
func ExampleMap_WatchPrefix() {
	network := memberlisttest.NewNetwork(nil)
	defer network.Close()
	node := newNode(network, "a")
	defer node.Close()
	sessions := cluster.OpenMap[string](node, "sessions")
	start(node)
	for _, key := range []string{"bakery/1", "garage/1"} {
		if err := sessions.Put(key, "guest"); err != nil {
			log.Fatal(err)
		}
	}

	active := make(map[string]string)
	for c := range sessions.WatchPrefix(context.Background(), "bakery/") {
		switch {
		case c.EndOfSnapshot:
			fmt.Println("all sessions:", active)
			if err := sessions.PutTTL("bakery/1", "guest", time.Millisecond); err != nil {
				log.Fatal(err)
			}
		case c.Expired: // Deleted is true as well
			fmt.Println(c.Key, "has timed out")
			return
		case c.Deleted:
			delete(active, c.Key)
		default:
			active[c.Key] = c.Value
		}
	}
	// Output:
	// all sessions: map[bakery/1:guest]
	// bakery/1 has timed out
}
