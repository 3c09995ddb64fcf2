package engine_test

import (
	"fmt"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist/internal/core/engine"
	"github.com/memberlist/memberlist/internal/core/swim"
	"github.com/memberlist/memberlist/internal/core/wire"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/internal/util/task"
)

// Members are selected once a second, and soon after each change. When 20 nodes
// join within 200 ms, which is four times Pause, there must not be a selection
// for each of them, but at most one per Pause.
func TestSelectionRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := engine.New(engine.Options{
			Rand:   longtest.Rand(t),
			Params: swim.Params{Name: "a"}, Apply: func(*swim.Output) {}, Drop: func(string, string) {},
		})
		addr := netip.MustParseAddrPort("10.0.0.1:7946")
		e.Step(func(m *swim.Machine, now time.Time) { m.Start(now, swim.Identity{Name: "a", Addr: addr}) })
		calls := task.NewGroup()
		defer calls.Close()
		var at []time.Time // when members were selected
		members := 0       // at the latest selection
		s := engine.NewSelector(e, calls, func(all []swim.Member) swim.Selection {
			at, members = append(at, time.Now()), len(all)
			return swim.Selection{}
		})
		go s.Run(calls.Closed())
		synctest.Sleep(10*time.Second + engine.SelectionPause)
		if len(at) != 11 {
			t.Errorf("%d selections in 10 s without changes, want 11", len(at))
		}
		at = nil
		for i := range 20 {
			joined := wire.Alive{Incarnation: 1, Node: fmt.Sprint("m", i), Addr: []byte{10, 0, 1, byte(i)}, Port: 7946, Vsn: []byte{1, 5, 2, 0, 0, 0}}
			e.Step(func(m *swim.Machine, now time.Time) { m.Alive(now, &joined) })
			s.Notify()
			s.Notify() // without a change, this causes no selection
			time.Sleep(10 * time.Millisecond)
		}
		synctest.Sleep(engine.SelectionPause)
		for i := 1; i < len(at); i++ {
			if pause := at[i].Sub(at[i-1]); pause < engine.SelectionPause {
				t.Errorf("%v between two selections", pause)
			}
		}
		if len(at) < 3 || len(at) > 6 || members != 21 {
			t.Errorf("%d selections during 20 joins, the latest from %d members, want 21", len(at), members)
		}
	})
}
