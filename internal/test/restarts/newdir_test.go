package restarts

// These tests have members with new data directories, which know of no other member.

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/cluster"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/memberlisttest"
)

// wantWaitsForSeeds checks that no shard runs for a while, and that the errors and a
// problem name a missing seed and the ways out.
func (w *world) wantWaitsForSeeds(name, seed string) {
	w.t.Helper()
	time.Sleep(2 * coldStart)
	m := w.get(name)
	for range numKeys {
		if err := m.call(w.nextNumber()); !errors.Is(err, cluster.ErrNotAdmitted) {
			w.t.Fatalf("a call on %s returns %v, although the seed %s may have the state", name, err, seed)
		}
	}
	texts := []string{m.call(w.nextNumber()).Error()}
	for _, other := range w.running() {
		for _, p := range shardProblems(w.get(other)) {
			texts = append(texts, p.Text)
		}
	}
	if len(texts) == 1 {
		w.t.Error("no member has a problem")
	}
	for _, text := range texts {
		for _, want := range []string{"data directory is new", w.net.Addr(seed), "Options.Seeds", "Config.MayStartEmpty"} {
			if !strings.Contains(text, want) {
				w.t.Errorf("%q lacks %q", text, want)
			}
		}
	}
}

func TestNewMemberWaitsForSeeds(t *testing.T) {
	longtest.Require(t)
	for name, begin := range map[string]func(*world){
		"alone":                func(w *world) { w.start(plain, "d") },
		"with another new one": func(w *world) { w.start(plain, "d", "e") },
		"after restarts": func(w *world) {
			w.start(plain, "d", "e")
			_ = w.stop("d")
			w.start(plain, "d")
			time.Sleep(time.Second)
			w.kill("e")
			w.start(plain, "e")
		},
	} {
		t.Run(name, func(t *testing.T) {
			stoppedInTurn(t, plain, func(w *world) {
				begin(w)
				w.wantWaitsForSeeds("d", "a")
				w.start(plain, "a")
				w.wantWaits("d", "b", "c")
				w.start(plain, "c")
				w.wantServes("d")
			})
		})
	}
}

// The seed completes a majority with its join, long before its announcement arrives.
func TestNewMemberHearsSeedBeforeItStarts(t *testing.T) {
	inWorld(t, func(w *world) {
		w.begin(plain, "a", "b")
		w.stopInTurn("a", "b")
		w.start(plain, "d")
		w.wantWaitsForSeeds("d", "a")
		w.net.SetAll(memberlisttest.Conditions{Latency: 200 * time.Millisecond})
		w.start(plain, "a")
		w.wantWaits("d", "b")
	})
}

func TestFirstDeployNeedsMajorityOfSeeds(t *testing.T) {
	inWorld(t, func(w *world) {
		w.hosts = slices.Clone(abc)
		w.start(plain, "a") // it becomes ready, so an ordered deploy goes on
		w.wantWaitsForSeeds("a", "b")
		w.start(plain, "b")
		w.wantServes("a")
	})
}

func TestNewMemberRunsWithoutMajorityOfSeeds(t *testing.T) {
	t.Run("beside a member with the state", func(t *testing.T) {
		stoppedInTurn(t, plain, func(w *world) {
			w.start(plain, "c")
			w.start(plain, "d")
			_ = w.stop("c")
			w.wantServes("d")
		})
	})
	for name, p := range map[string]program{
		"without a Dir": {noDir: true}, "with MayStartEmpty": {configure: func(c *memberlist.Config) { c.MayStartEmpty = true }},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				w.hosts = slices.Clone(abc)
				w.start(p, "d")
				w.wantServes("d")
			})
		})
	}
}
