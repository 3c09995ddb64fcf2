package runner

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/shards"
	"github.com/memberlist/memberlist/internal/core/diagnose"
	"github.com/memberlist/memberlist/internal/util/task"
)

// runAlone returns Shards whose only shard runs on n, and a function that pauses
// the process: time passes without a timer.
func runAlone(t *testing.T, n *fakeNode) (s *Shards, pause func(time.Duration)) {
	var paused atomic.Int64
	begun := time.Now()
	g := NewGroup(t.Context(), n, Options{Self: "a", ProbeInterval: time.Second, LeaveTimeout: time.Second, Problems: new(diagnose.Board)})
	s = g.Open(oneShard, time.Second, func() shards.Time {
		return shards.Time{Now: time.Since(begun) + time.Duration(paused.Load())}
	})
	s.Start(task.NewGroup())
	go s.Run(t.Context(), t.Context(), func(ctx context.Context, g *Gate) {
		g.Open()
		<-ctx.Done()
	})
	time.Sleep(10 * time.Second)
	return s, func(d time.Duration) {
		synctest.Wait()
		paused.Add(int64(d))
	}
}

// During a pause, another participant may have joined through an observer.
func TestNoAdmissionInDoubt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newFakeNode()
		s, pause := runAlone(t, n)
		n.set("gateway", offering(Offer{Count: 1, Observes: true}))
		admit := func() error {
			p, _, err := s.Admit(within(t, time.Second), "key")
			if err == nil {
				p.Use(t.Context(), func(context.Context) {})
			}
			return err
		}
		pause(time.Minute)
		if err := admit(); !errors.Is(err, ErrNotAdmitted) {
			t.Errorf("before the observer has reported, Admit returns %v", err)
		}
		n.set("gateway", nil)
		if err := admit(); err != nil || s.Inspect().Starts != 1 {
			t.Errorf("without the observer, Admit returns %v after %d starts", err, s.Inspect().Starts)
		}
	})
}

func TestReturningMemberGetsNoRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newFakeNode()
		s, _ := runAlone(t, n)
		n.answer = func(_ context.Context, member, query string, _ []byte) ([]byte, error) {
			if query == surveyQuery {
				return json.Marshal(admitsAll)
			}
			return append([]byte{statusAdmitted}, member...), nil
		}
		for i := 0; s.Owner("key").Name == "a"; i++ {
			n.set(fmt.Sprint("back", i), offering(Offer{Count: 1, Runs: true}))
			synctest.Wait()
		}
		if got, err := s.Call(t.Context(), Request{query: "q"}); string(got) != "a" {
			t.Errorf("%q answers, want the member that has run the shard meanwhile: %v", got, err)
		}
	})
}
