package cluster

import (
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist/memberlisttest"
)

func TestChangesTakeOneHop(t *testing.T) {
	t.Parallel()
	const hop = 300 * time.Microsecond
	run(t, 6, func(t *testing.T, c *testCluster) {
		c.net.SetAll(memberlisttest.Conditions{Latency: hop})
		var maps []*Map[int]
		var memberMaps []*MemberMap[int]
		var topics []*Topic[int]
		for _, n := range c.nodes {
			maps, memberMaps, topics = append(maps, OpenMap[int](n, "m")), append(memberMaps, OpenMemberMap[int](n, "mm")), append(topics, OpenTopic[int](n, "t"))
		}
		var received atomic.Int64
		for _, topic := range topics {
			messages := topic.Subscribe(t.Context())
			go func() {
				for range messages {
					received.Add(1)
				}
			}()
		}
		time.Sleep(10 * time.Second)
		for i := 1; i <= 200; i++ {
			key, owner := fmt.Sprint("key", i), i%len(c.nodes) // a single owner's value would be a hot key
			if err := errors.Join(maps[0].Put(key, i), memberMaps[owner].Set(i), topics[2].Publish(i)); err != nil {
				t.Fatal(err)
			}
			time.Sleep(hop)
			synctest.Wait()
			for j := range c.nodes {
				value, _ := maps[j].Get(key)
				own, _ := memberMaps[j].Get(fmt.Sprint("n", owner))
				if value != i || own != i || received.Load() != int64(i*len(c.nodes)) {
					t.Fatalf("one hop after write %d, n%d has %d in the map and %d in the member map, and all have had %d messages", i, j, value, own, received.Load())
				}
			}
			time.Sleep(3 * time.Millisecond)
		}
	})
}
