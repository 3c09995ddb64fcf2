package restarts

// These tests have the situations in which shards must wait.

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/cluster"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/memberlisttest"
)

var (
	plain   program
	gateway = program{noDir: true, noMap: true, onlyCalls: true}
	abc     = []string{"a", "b", "c"}
)

// stoppedInTurn calls f after a, b and c were closed in this order.
func stoppedInTurn(t *testing.T, p program, f func(*world)) {
	inWorld(t, func(w *world) {
		w.begin(p, abc...)
		w.stopInTurn(abc...)
		f(w)
	})
}

func TestShardsWaitForMemberThatClosedLast(t *testing.T) {
	longtest.Require(t)
	for name, p := range map[string]program{
		"plain": plain, "without Drain": {noDrain: true}, "late maps": {lateMaps: true}, "saving at the end": {saveAfter: time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			stoppedInTurn(t, p, func(w *world) {
				w.start(p, "a")
				w.wantWaits("a", "b", "c")
				w.start(p, "b")
				w.wantWaits("a", "c")
				w.start(p, "c")
				w.wantServes("a")
			})
		})
	}
}

func TestTwelveMembersStartInOrder(t *testing.T) {
	longtest.Require(t)
	inWorld(t, func(w *world) {
		var names []string
		for i := range 12 {
			names = append(names, fmt.Sprintf("m%02d", i))
		}
		w.begin(plain, names...)
		w.stopInTurn(names...)
		w.start(plain, names[0])
		w.wantWaits(names[0], names[1:]...)
		w.start(plain, names[1:11]...)
		w.wantWaits(names[0], names[11])
		w.start(plain, names[11])
		w.wantServes(names[0])
	})
}

func TestWaitOutlastsProcess(t *testing.T) {
	stoppedInTurn(t, plain, func(w *world) {
		w.start(plain, "a", "b")
		w.wantWaits("a", "c")
		w.kill("a", "b")
		w.start(plain, "a")
		w.wantWaits("a", "c")
		_ = w.stop("a")
		w.start(plain, "a")
		w.wantWaits("a", "c")
		w.start(plain, "c")
		w.wantServes("a")
	})
}

func TestNewMemberInheritsWait(t *testing.T) {
	for name, p := range map[string]program{"with a Dir": plain, "without a Dir": {noDir: true}} {
		t.Run(name, func(t *testing.T) {
			stoppedInTurn(t, plain, func(w *world) {
				w.start(plain, "b")
				w.start(p, "d")
				w.wantWaits("d", "c")
				_ = w.stop("b")
				w.wantWaits("d", "c")
				w.start(plain, "c")
				w.wantServes("d")
			})
		})
	}
}

// The member a has no reason to wait, but b knows of newer state.
func TestOlderMemberDoesNotEndWait(t *testing.T) {
	for name, leave := range map[string]func(*world){
		"killed": func(w *world) { w.kill("a"); time.Sleep(10 * time.Second) },
		"stopped with all": func(w *world) {
			_ = w.stop(abc...)
			w.begin(plain, "b", "c")
		},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				w.begin(plain, abc...)
				leave(w)
				w.stopInTurn("b", "c")
				w.start(plain, "a", "b")
				w.wantWaits("a", "c")
				w.start(plain, "c")
				w.wantServes("a")
			})
		})
	}
}

func TestGatewayDoesNotEndWait(t *testing.T) {
	for name, p := range map[string]program{"without a Dir": gateway, "with a Dir": {noMap: true, onlyCalls: true}} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				w.begin(plain, abc...)
				w.start(p, "gateway")
				w.stopInTurn(abc...)
				w.start(plain, "a")
				w.wantWaits("gateway", "b", "c")
				w.start(plain, "c")
				w.wantServes("gateway")
				w.wantServes("a")
			})
		})
	}
}

// Neither the gateway nor the new member has a map, so each has all of the other's.
func TestGatewayDoesNotEndWaitForLateMaps(t *testing.T) {
	inWorld(t, func(w *world) {
		p := program{lateMaps: true}
		w.begin(p, abc...)
		w.start(program{noDir: true, noMap: true, onlyCalls: true}, "gateway")
		w.stopInTurn(abc...)
		w.launch(p, "d")
		w.start(p, "a")
		time.Sleep(2 * coldStart)
		_ = w.write("gateway")
		w.start(p, "b", "c")
		w.wantServes("a")
	})
}

// The member that closed last returns only briefly, and no shard opens a map meanwhile.
func TestLateMapsFollowEndOfWait(t *testing.T) {
	p := program{lateMaps: true}
	stoppedInTurn(t, p, func(w *world) {
		w.start(p, "a")
		w.start(p, "c")
		if err := w.stop("c"); err != nil {
			w.t.Fatal(err)
		}
		w.wantServes("a")
	})
}

// Only members that run no shards have a Dir.
func TestWorkersWaitForStorage(t *testing.T) {
	inWorld(t, func(w *world) {
		storage, worker := program{onlyCalls: true}, program{noDir: true}
		w.start(storage, "a", "b")
		w.begin(worker, "worker")
		w.stopInTurn("a", "worker", "b")
		w.start(storage, "a")
		w.start(worker, "worker")
		w.wantWaits("worker", "b")
		w.start(storage, "b")
		w.wantServes("worker")
	})
}

func TestShardsWaitForSlowTransfer(t *testing.T) {
	longtest.Require(t)
	inWorld(t, func(w *world) {
		w.begin(plain, "a", "c")
		_ = w.stop("a")
		for i := range 60 { // 600 kB
			bulk := make([]int, 1000)
			for j := range bulk {
				bulk[j] = rand.IntN(1 << 30)
			}
			if err := w.get("c").lists("").Put(fmt.Sprint("bulk", i), bulk); err != nil {
				w.t.Fatal(err)
			}
		}
		w.wantServes("c")
		w.stopInTurn("c")
		w.net.SetLine("c", memberlisttest.Line{Up: memberlisttest.Mbit / 20})
		w.start(plain, "a")
		w.launch(plain, "c")
		w.wantServesWithin(10*time.Minute, "a")
	})
}

// The new member has heard of a generation, and its only source crashes during the fetch.
func TestWaitAdvisesRemovalAfterSourceHasCrashed(t *testing.T) {
	inWorld(t, func(w *world) {
		w.begin(plain, "a")
		w.net.SetAll(memberlisttest.Conditions{Latency: 30 * time.Millisecond})
		w.launch(plain, "c")
		<-w.get("c").started
		w.kill("a")
		w.wantWaits("c", "a")
		w.remove("c", "a")
		w.wantServes("c")
	})
}

// A callback that outlasts the Close of the others may still write.
func TestShardsWaitForSlowCallback(t *testing.T) {
	inWorld(t, func(w *world) {
		w.start(plain, "a")
		w.begin(program{saveAfter: 10 * time.Second}, "c")
		_ = w.stop("a", "c")
		w.start(plain, "a")
		w.wantWaits("a", "c")
		w.start(plain, "c")
		w.wantServes("a")
	})
}

// The last voter has a lease for some seconds after the others have closed.
func TestMajorityHasAllConfirmedWrites(t *testing.T) {
	longtest.Require(t)
	for name, p := range map[string]program{
		"three voters":      {voters: abc},
		"five voters":       {voters: []string{"a", "b", "c", "d", "e"}},
		"another context":   {voters: abc, plainSync: true},
		"saving at the end": {voters: abc, saveAfter: time.Millisecond},
		"and a singleton":   {voters: abc, singleton: true},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				w.begin(p, p.voters...)
				w.stopInTurn(p.voters...)
				w.start(p, p.voters[:len(p.voters)/2+1]...)
				w.wantServesWithin(2*coldStart, "a")
			})
		})
	}
}

func TestRemovalEndsWait(t *testing.T) {
	t.Run("on one member, for good", func(t *testing.T) {
		stoppedInTurn(t, plain, func(w *world) {
			w.start(plain, "a", "b")
			w.wantWaits("a", "c")
			w.remove("a", "c")
			w.wantServes("b")
			_ = w.stop("a", "b")
			w.start(plain, "b")
			w.wantServes("b")
		})
	})
	t.Run("one by one", func(t *testing.T) {
		stoppedInTurn(t, plain, func(w *world) {
			w.start(plain, "a")
			w.remove("a", "c")
			_ = w.stop("a")
			w.start(plain, "a")
			w.start(plain, "d")
			w.wantWaits("d", "b")
			w.remove("d", "b")
			w.wantServes("a")
		})
	})
	t.Run("on a member without shards", func(t *testing.T) {
		stoppedInTurn(t, plain, func(w *world) {
			w.start(plain, "b")
			w.start(program{noDir: true, noMap: true, noShards: true}, "tool")
			w.remove("tool", "c")
			w.wantServes("b")
		})
	})
	t.Run("not by another name", func(t *testing.T) {
		stoppedInTurn(t, plain, func(w *world) {
			w.start(plain, "b")
			if err := w.get("b").Memberlist().ForceRemove("x"); err == nil {
				w.t.Error("an unknown member was removed")
			}
			w.wantWaits("b", "c")
		})
	})
}

func TestWaitEndsWhenMemberReturns(t *testing.T) {
	t.Run("with a new name", func(t *testing.T) {
		stoppedInTurn(t, plain, func(w *world) {
			w.start(program{volume: "a"}, "x")
			w.wantWaits("x", "b", "c")
			w.start(program{volume: "c"}, "z")
			w.wantServes("x")
		})
	})
	t.Run("with an empty disk", func(t *testing.T) {
		stoppedInTurn(t, plain, func(w *world) {
			if err := os.RemoveAll(w.dir("c")); err != nil {
				w.t.Fatal(err)
			}
			w.giveUpWrites()
			w.start(plain, "a", "c")
			w.wantWaits("a", "b")
			w.start(plain, "b")
			w.wantServes("a")
		})
	})
	t.Run("that it has never met", func(t *testing.T) {
		inWorld(t, func(w *world) {
			w.begin(plain, "a", "b")
			w.stopInTurn("a")
			w.start(plain, "c")
			w.stopInTurn("b", "c")
			w.start(plain, "a")
			w.wantWaits("a", "b")
			w.start(plain, "c")
			w.wantServes("a")
		})
	})
}

func TestWaitIsVisible(t *testing.T) {
	stoppedInTurn(t, plain, func(w *world) {
		w.start(plain, "a", "b")
		w.wantWaits("a", "c")
		a := w.get("a")
		advice := "memberlist remove " + w.net.Addr("a") + " c"
		problems := shardProblems(a)
		if len(problems) != 1 || problems[0].Code != string(memberlist.CodeShardStuck) {
			w.t.Fatalf("the problems are %+v", problems)
		}
		for where, text := range map[string]string{
			"the problem": problems[0].Text, "the log": a.log.String(), "Explain": a.Memberlist().Explain("a"),
			"the error of Do": fmt.Sprint(doAny(a)), "the description of the shards": a.InspectShards()[0].Problem,
		} {
			if !strings.Contains(text, advice) {
				w.t.Errorf("%s lacks %q: %s", where, advice, text)
			}
		}
		w.start(plain, "c")
		w.wantServes("a")
		if problems := shardProblems(a); len(problems) > 0 {
			w.t.Errorf("the problems stay: %+v", problems)
		}
	})
}

func shardProblems(m *member) (found []memberlist.Problem) {
	for _, p := range m.Memberlist().Problems() {
		if strings.HasPrefix(p.Code, "shard") {
			found = append(found, p)
		}
	}
	return found
}

// doAny calls Do for a key that is assigned to the member.
func doAny(m *member) error {
	for i := 0; ; i++ {
		if owner, _ := m.shards.Owner(fmt.Sprint(i)); owner.Name == m.Self().Name {
			return m.shards.Do(context.Background(), fmt.Sprint(i), func(context.Context, cluster.Shard) {})
		}
	}
}

func TestOnlyShardsWait(t *testing.T) {
	stoppedInTurn(t, plain, func(w *world) {
		w.start(plain, "a", "b")
		w.wantWaits("a", "c")
		a, begun := w.get("a"), time.Now()
		for what, err := range map[string]error{
			"CheckReady": a.CheckReady(), "Put": a.lists("").Put("other", nil), "Sync": a.Sync(context.Background()),
		} {
			if err != nil {
				w.t.Errorf("%s: %v", what, err)
			}
		}
		if err := w.stop("a"); err != nil || time.Since(begun) > time.Second {
			w.t.Errorf("Drain and Close return %v after %v", err, time.Since(begun))
		}
	})
}
