package kvtest

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/memberlist/memberlist/cluster"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/memberlisttest"
)

// Listings share no requests, and wait for the writes that their owner has just made.
func TestBusyOwnerReturnsErrOverloaded(t *testing.T) {
	longtest.Require(t)
	run(t, func(t *testing.T, f *fleet) {
		a, _, _ := f.startVoters(cluster.Options{})
		f.SetAll(memberlisttest.Conditions{Latency: 100 * time.Millisecond})
		var calls sync.WaitGroup
		for key := range 20 {
			calls.Go(func() { want(t, errOf(a.Add(t.Context(), fmt.Sprint(key), 1, 0)), nil) })
		}
		time.Sleep(time.Millisecond)
		var refused atomic.Int32
		for range 2100 {
			calls.Go(func() {
				for _, err := range a.Keys(t.Context(), "none", "") {
					if refused.Add(1) == 1 && !errors.Is(err, cluster.ErrOverloaded) {
						t.Errorf("a listing has failed with %v", err)
					}
				}
			})
		}
		calls.Wait()
		if refused.Load() == 0 {
			t.Error("the owner has refused no listing")
		}
	})
}
