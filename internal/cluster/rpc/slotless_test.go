package rpc

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/link"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

// callSlotless calls "a" like a member of 0.16.3 that lacks its announcement: it
// sends the whole request once per second, until it has a response.
func (n *network) callSlotless(timeout time.Duration, query string, value []byte) error {
	c := n.b.begin("a")
	defer n.b.end(c)
	r := request{query: query, value: value, process: process}
	msg := r.append(header{kindRequest, messageID{"b", c.number}}.append(nil))
	for range timeout / time.Second {
		n.Send(link.Message{To: "a", Data: msg})
		select {
		case res := <-c.done:
			_, err := res.unpack()
			return err
		case <-time.After(time.Second):
		}
	}
	return context.DeadlineExceeded
}

func TestSlotlessRequestRunsAtMostOnce(t *testing.T) {
	seed := longtest.Seed(t)
	inNetwork(t, func(t *testing.T, n *network) {
		var mu sync.Mutex
		rng := rand.New(rand.NewPCG(seed, 0))
		n.carry = func(_ link.Message, isStream bool, deliver func()) error {
			mu.Lock()
			copies, delay := rng.IntN(3), time.Duration(rng.IntN(1500))*time.Millisecond
			mu.Unlock()
			if isStream {
				copies = 1
			}
			for range copies {
				time.Sleep(delay)
				deliver()
			}
			return nil
		}
		const calls = 100
		for range calls {
			if err := n.callSlotless(time.Minute, "echo", nil); err != nil {
				t.Fatal(err)
			}
		}
		if time.Sleep(time.Minute); n.runs.Load() != calls {
			t.Errorf("the handler ran %d times for %d calls", n.runs.Load(), calls)
		}
	})
}

// The packet with the response is lost.
func TestSlotlessCallerGetsResponseAgain(t *testing.T) {
	inNetwork(t, func(t *testing.T, n *network) {
		var isLost atomic.Bool
		n.carry = func(m link.Message, _ bool, deliver func()) error {
			if m.To == "a" || isLost.Swap(true) {
				deliver()
			}
			return nil
		}
		if err := n.callSlotless(10*time.Second, "echo", nil); err != nil || n.runs.Load() != 1 {
			t.Errorf("the call returned %v, and the handler ran %d times", err, n.runs.Load())
		}
	})
}

// Such a caller knows no refusal, so its request gets through later.
func TestSlotlessRequestIsNotRefusedAsBusy(t *testing.T) {
	inNetwork(t, func(t *testing.T, n *network) {
		n.a.Handle("work", 1, sleeper(2*time.Second, new(atomic.Int32)))
		var calls sync.WaitGroup
		for range 3 {
			calls.Go(func() {
				if err := n.callSlotless(15*time.Second, "work", nil); err != nil {
					t.Error(err)
				}
			})
		}
		calls.Wait()
	})
}

func TestSlotlessRequestWithoutHandlerIsNotRemembered(t *testing.T) {
	inNetwork(t, func(t *testing.T, n *network) {
		if err := n.callSlotless(time.Second, "unknown", nil); !errors.Is(err, ErrNoHandler) || len(n.a.slotless.records) > 0 {
			t.Errorf("the call returned %v, and %d requests are remembered", err, len(n.a.slotless.records))
		}
	})
}

func TestOnlySlotlessRequestsHaveALimit(t *testing.T) {
	inNetwork(t, func(t *testing.T, n *network) {
		for number := range uint64(maxRequests - 1) { // real calls would take many seconds
			n.a.slotless.add(time.Now(), key{from: "other", id: number}, number).isRunning.Store(false)
		}
		if err := n.callSlotless(10*time.Second, "echo", nil); err != nil {
			t.Errorf("the last call below the limit: %v", err)
		}
		if err := n.callSlotless(10*time.Second, "echo", nil); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("a call above the limit: %v", err)
		}
		if _, err := n.call(10*time.Second, "echo", nil); err != nil {
			t.Errorf("a call with a slot: %v", err)
		}
		if err := n.callSlotless(RequestTTL, "echo", nil); err != nil {
			t.Errorf("a call that lasts until there is room: %v", err)
		}
	})
}
