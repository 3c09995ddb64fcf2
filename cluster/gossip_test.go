package cluster

import (
	"bytes"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/memberlisttest"
)

// observedTransport shows each packet that it sends to a function.
type observedTransport struct {
	*memberlisttest.Transport
	observe func(packet []byte)
}

func (t observedTransport) WriteToAddress(b []byte, a memberlist.Address) (time.Time, error) {
	t.observe(b)
	return t.Transport.WriteToAddress(b, a)
}

// A change is sent a limited number of times. Each copy that shares a packet with
// another one makes it about four times as likely that a member misses the change.
func TestTransmissionsReachDifferentMembers(t *testing.T) {
	t.Parallel()
	run(t, 10, func(t *testing.T, c *testCluster) {
		var mu sync.Mutex
		const changes = 50
		key := func(i int) string { return fmt.Sprintf("key%02d", i) }
		var copies, wasted int
		n := c.newWith("writer", func(conf *memberlist.Config) {
			conf.EnableCompression = false
			conf.Transport = observedTransport{conf.Transport.(*memberlisttest.Transport), func(packet []byte) {
				mu.Lock()
				defer mu.Unlock()
				for i := range changes {
					count := bytes.Count(packet, []byte(key(i)))
					copies, wasted = copies+count, wasted+max(0, count-1)
				}
			}}
		})
		c.mustStart(n)
		prices := openMaps(append(c.nodes, n))[len(c.nodes)]
		time.Sleep(5 * time.Second)
		for i := range changes {
			if err := prices.Put(key(i), price{i}); err != nil {
				t.Fatal(err)
			}
			time.Sleep(300 * time.Millisecond)
		}
		mu.Lock()
		defer mu.Unlock()
		if copies < 8*changes || wasted > 0 {
			t.Errorf("%d changes are sent %d times, %d times in the packet of another copy", changes, copies, wasted)
		}
	})
}
