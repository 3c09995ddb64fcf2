package restarts

// These tests have the situations in which shards must not wait.

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/memberlisttest"
)

// Each member can then run alone, and has all that the others have written.
func TestJointStopCausesNoWait(t *testing.T) {
	longtest.Require(t)
	for name, slow := range map[string]program{
		"plain": plain, "c lingers": {linger: 500 * time.Millisecond}, "c saves late": {saveAfter: 2 * time.Second},
		"c closes without Drain": {noDrain: true, saveAfter: time.Millisecond},
	} {
		for _, first := range abc {
			t.Run(name+"/"+first, func(t *testing.T) {
				inWorld(t, func(w *world) {
					w.net.SetAll(memberlisttest.Conditions{Latency: 20 * time.Millisecond})
					w.launch(plain, "a")
					w.launch(program{linger: 50 * time.Millisecond}, "b")
					w.begin(slow, "c")
					if err := w.stop(abc...); err != nil {
						w.t.Error(err)
					}
					w.start(plain, first)
					w.wantServes(first)
				})
			})
		}
	}
}

func TestJointStopOfVotersConfirmsLastWrites(t *testing.T) {
	inWorld(t, func(w *world) {
		p := program{voters: abc}
		w.launch(p, "a", "b")
		w.begin(program{voters: abc, saveAfter: time.Second}, "c")
		before := len(w.confirmed)
		if err := w.stop(abc...); err != nil || len(w.confirmed) == before {
			w.t.Fatalf("Sync has confirmed none of the last writes; the stop returns %v", err)
		}
		w.start(p, "a", "b")
		w.wantServesWithin(2*coldStart, "a")
	})
}

func TestPowerLossCausesNoWait(t *testing.T) {
	inWorld(t, func(w *world) {
		w.begin(plain, "a", "b", "c", "d")
		w.stopInTurn("a")
		w.kill("b", "c", "d")
		w.start(plain, "a", "b")
		w.wantServes("a")
	})
}

func TestRollingRestartCausesNoWait(t *testing.T) {
	inWorld(t, func(w *world) {
		w.begin(plain, "a", "b")
		for _, name := range []string{"a", "b", "a", "b"} {
			log := &w.get(name).log
			if err := w.stop(name); err != nil || strings.Contains(log.String(), "shard_stuck") {
				w.t.Fatalf("the stop of %s returns %v; its log:\n%s", name, err, log)
			}
			w.start(plain, name)
		}
		_ = w.stop("a")
		w.wantServesWithin(0, "b")
	})
}

func TestMemberThatClosedLastRunsAlone(t *testing.T) {
	stoppedInTurn(t, plain, func(w *world) {
		w.start(plain, "c")
		w.wantServes("c")
	})
}

func TestScaleDownBeforeShardsHaveStarted(t *testing.T) {
	inWorld(t, func(w *world) {
		w.start(program{noDrain: true}, abc...)
		_ = w.stop("b")
		_ = w.stop("c")
		w.wantServes("a")
	})
}

func TestStatelessShardsDoNotWait(t *testing.T) {
	p := program{noMap: true}
	stoppedInTurn(t, p, func(w *world) {
		w.start(p, "a")
		w.wantServes("a")
	})
}

func TestNobodyWaitsForMemberWithoutDir(t *testing.T) {
	inWorld(t, func(w *world) {
		w.start(plain, "a")
		w.begin(program{noDir: true}, "b")
		w.stopInTurn("a", "b")
		w.giveUpWrites()
		w.start(plain, "a")
		w.wantServes("a")
	})
}

func TestRunningReplicaEndsWait(t *testing.T) {
	for name, p := range map[string]program{"worker": {noDir: true}, "front end with the map": {noDir: true, onlyCalls: true}} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				w.begin(plain, abc...)
				w.start(p, "d")
				w.stopInTurn(abc...)
				w.start(plain, "a")
				_ = w.stop("d")
				w.wantServes("a")
			})
		})
	}
}

func TestWaitGoesWithData(t *testing.T) {
	inWorld(t, func(w *world) {
		w.begin(plain, abc...)
		_ = w.stop("a")
		if err := os.Remove(filepath.Join(w.dir("a"), "data")); err != nil {
			w.t.Fatal(err)
		}
		w.begin(plain, "a")
		w.stopInTurn("c", "b", "a")
		w.start(plain, "a")
		w.wantServes("a")
	})
}

func TestBackupOfRunningMemberRunsAlone(t *testing.T) {
	inWorld(t, func(w *world) {
		w.begin(plain, abc...)
		time.Sleep(time.Second)
		w.copyDir("a", "x")
		confirmed := slices.Clone(w.confirmed)
		w.stopInTurn(abc...)
		w.confirmed = confirmed
		w.start(plain, "x")
		w.wantServes("x")
	})
}

func TestShardsThatAreNotOpenedBlockNobody(t *testing.T) {
	stoppedInTurn(t, plain, func(w *world) {
		w.giveUpWrites()
		w.start(program{noShards: true}, "a", "b")
		w.start(program{noDir: true}, "worker")
		w.wantServes("worker")
	})
}

// A release without shards is rolled out, and later one with shards again.
func TestShardsReturnInLaterRelease(t *testing.T) {
	inWorld(t, func(w *world) {
		w.begin(plain, abc...)
		for _, name := range abc {
			_ = w.stop(name)
			w.start(program{noShards: true}, name)
		}
		_ = w.stop(abc...)
		w.start(plain, "a")
		w.wantServes("a")
	})
}

func TestConcurrentCloseDuringJointStop(t *testing.T) {
	inWorld(t, func(w *world) {
		w.start(plain, "a")
		w.begin(program{saveAfter: time.Second}, "c")
		go w.get("a").Close()
		_ = w.stop("a", "c")
		w.start(plain, "a")
		w.wantServes("a")
	})
}

func TestCacheDoesNotWait(t *testing.T) {
	stoppedInTurn(t, plain, func(w *world) {
		w.start(program{configure: func(c *memberlist.Config) { c.MayStartEmpty, c.StrictBootstrap = true, true }}, "a")
		w.wantWaits("a", "b", "c")
		w.giveUpWrites()
		w.start(program{configure: func(c *memberlist.Config) { c.MayStartEmpty = true }}, "b")
		w.wantServes("a")
	})
}
