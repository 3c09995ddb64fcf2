package apitest

// This file checks a Shutdown that is called before Leave has returned.

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/testutil/nodetest"
	"github.com/memberlist/memberlist/internal/testutil/testbed"
	"github.com/memberlist/memberlist/memberlisttest"
)

func TestShutdownWaitsForLeave(t *testing.T) {
	for name, c := range map[string]struct{ count, size int }{"large": {1, 3000}, "burst": {3000, 100}} {
		t.Run(name, func(t *testing.T) {
			withLateLeavers(t, func(l *lateLeaver) {
				l.write(c.count, c.size)
				left := make(chan error, 1)
				go func() { left <- l.node.Leave(5 * time.Second) }()
				synctest.Wait()
				l.Stop("a")
				time.Sleep(100 * time.Millisecond)
				if err, saved := <-left, len(l.others.all()); err != nil || saved != c.count {
					l.t.Errorf("Leave returns %v, and %d of %d writes are saved", err, saved, c.count)
				}
				l.WantComplete(0)
			})
		})
	}
}

// A Leave without a timeout waits for NotifyLeave, which here waits for Shutdown.
func TestShutdownInterruptsBlockedLeave(t *testing.T) {
	for pause, limit := range map[time.Duration]time.Duration{0: 2 * time.Second, 3 * time.Second: time.Second} {
		synctest.Test(t, func(t *testing.T) {
			bed := testbed.New(t)
			events := make(chan memberlist.NodeEvent, 2) // has no room after the two joins
			node := bed.Create(bed.LANConfig("a"), func(c *memberlist.Config) { c.Events = &memberlist.ChannelEventDelegate{Ch: events} })
			bed.Join(bed.Create(bed.LANConfig("b")), "a")
			time.Sleep(time.Second)
			left := make(chan error, 1)
			go func() { left <- node.Leave(0) }()
			time.Sleep(pause + time.Millisecond)
			begun := time.Now()
			if bed.Stop("a"); time.Since(begun) > limit {
				t.Errorf("%v after Leave, Shutdown takes %v, want at most %v", pause, time.Since(begun), limit)
			}
			<-left
			<-events
			bed.WantComplete(0)
		})
	}
}

// The state takes two seconds on the joiner's line.
func TestShutdownWaitsOnlyForJoinerWithoutOtherSource(t *testing.T) {
	for _, hasOtherSource := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			bed := testbed.New(t)
			create := func(host string, app *nodetest.App) *memberlist.Memberlist {
				return bed.Create(bed.LANConfig(host), func(c *memberlist.Config) { c.Delegate, c.EnableCompression = app, false })
			}
			state := func(bool) []byte { return make([]byte, 2<<20) }
			seed := create("a", &nodetest.App{State: state})
			if hasOtherSource {
				for _, host := range []string{"b", "c"} {
					bed.Join(create(host, &nodetest.App{State: state}), "a")
				}
			}
			time.Sleep(20 * time.Second)
			var hasState atomic.Bool
			joiner := create("new", &nodetest.App{MergeState: func([]byte, bool) { hasState.Store(true) }})
			bed.SetLine("new", memberlisttest.Line{Down: 8 * memberlisttest.Mbit})
			go joiner.Join([]string{bed.Addr("a")})
			time.Sleep(100 * time.Millisecond)
			go seed.Leave(0)
			synctest.Wait()
			begun := time.Now()
			bed.Stop("a")
			if took := time.Since(begun); hasOtherSource && took > 200*time.Millisecond || !hasOtherSource && !hasState.Load() {
				t.Errorf("with another source: %t, Shutdown takes %v; the joiner has the state: %t", hasOtherSource, took, hasState.Load())
			}
		})
	}
}
