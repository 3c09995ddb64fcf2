package cluster

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/memberlist/memberlist/memberlisttest"
)

// fetch is a query whose response has the requested length.
var fetch = Query[int, []byte]{Name: "fetch"}

func handleFetch(n *Node) {
	_ = fetch.Handle(n, func(_ context.Context, _ string, size int) ([]byte, error) { return make([]byte, size), nil })
}

func TestLongResponsesDoNotWaitForEachOther(t *testing.T) {
	run(t, 2, func(t *testing.T, c *testCluster) {
		const roundTrip = 20 * time.Millisecond
		handleFetch(c.nodes[1])
		c.net.SetAll(memberlisttest.Conditions{Latency: roundTrip / 2})
		var calls sync.WaitGroup
		for range 500 {
			time.Sleep(roundTrip / 200)
			calls.Go(func() {
				begun := time.Now()
				_, err := fetch.Call(t.Context(), c.nodes[0], "n1", 2000)
				if took := time.Since(begun); err != nil || took > 4*roundTrip {
					t.Errorf("Call returned %v after %v, want the response within four round trips", err, took)
				}
			})
		}
		calls.Wait()
	})
}
