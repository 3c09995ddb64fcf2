package kvcheck

import (
	"cmp"
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

var (
	histories = flag.Int("histories", 0, "number of histories; 0 means a few for each fault")
	onlyFault = flag.String("fault", "", "name of the fault with which all histories begin")
)

// Each history begins with one fault, and a third of them continue with another that
// the seed chooses.
func TestHistories(t *testing.T) {
	chosen := slices.DeleteFunc(slices.Clone(allFaults), func(f fault) bool { return *onlyFault != "" && f.name != *onlyFault })
	if len(chosen) == 0 {
		t.Fatalf("there is no fault %q", *onlyFault)
	}
	total := cmp.Or(*histories, longtest.Runs(1, 20)*len(allFaults))
	for _, f := range chosen {
		t.Run(f.name, func(t *testing.T) {
			if f.name == absence.name && *histories == 0 {
				longtest.Require(t)
			}
			var played, calls, listings, uncertain, failed, evicting int
			longtest.ForEachSeed(t, (total+len(chosen)-1)/len(chosen), func(t *testing.T, seed uint64) {
				w, stuck := play(t, seed, f, planted{})
				if err := cmp.Or(w.check(), stuck); err != nil {
					t.Errorf("%v\nThe faults:\n%s", err, strings.Join(w.events, "\n"))
				}
				played, uncertain, failed = played+1, uncertain+w.uncertain, failed+w.failed
				calls, listings = calls+len(slices.Concat(w.calls[:]...)), listings+len(w.listings)
				if w.hasEvicted {
					evicting++
				}
			})
			t.Logf("%d histories (%d with evictions) with %d listings and %d calls, of which %d are uncertain; %d more have failed",
				played, evicting, listings, calls, uncertain, failed)
		})
	}
}

// play runs a history. It returns an error if the KV does not recover from a fault.
func play(t *testing.T, seed uint64, first fault, p planted) (w *world, stuck error) {
	plan := []fault{first}
	if second := seed % uint64(3*len(faults)); second < uint64(len(faults)) {
		plan = append(plan, faults[second])
	}
	maxBytes := 0
	if first.name == absence.name {
		maxBytes = smallStore
	}
	synctest.Test(t, func(t *testing.T) {
		w = newWorld(t, seed, first.needsDir || plan[len(plan)-1].needsDir, maxBytes, p)
		defer w.end()
		w.awaitStart(w.client)
		stuck = w.readAll()
		for _, f := range plan {
			w.sleep(0, 3)
			w.logf("fault %s", f.name)
			f.inject(w)
			if w.hosts[0].files == nil || w.flip() { // without disks, two faults at once can take a majority's memory
				stuck = cmp.Or(stuck, w.readAll())
			}
		}
		stuck = cmp.Or(stuck, w.readAll())
	})
	if stuck != nil {
		stuck = fmt.Errorf("the KV has not recovered within a minute: %w", stuck)
	}
	return w, stuck
}

// check returns an error if no order explains the calls of a key.
func (w *world) check() error {
	for _, l := range w.listings {
		if err := l.checkForm(); err != nil {
			return err
		}
	}
	for key := range keys {
		if calls := w.callsOf(key); !porcupine.CheckOperations(model, calls) {
			return fmt.Errorf("key %d is %s:\n%s", key, notLinearizable, explain(calls))
		}
	}
	return nil
}

const notLinearizable = "not linearizable"

// explain lists the uncertain calls, and those around the first that fits no order.
func explain(calls []porcupine.Operation) string {
	slices.SortFunc(calls, func(a, b porcupine.Operation) int { return cmp.Compare(a.Call, b.Call) })
	_, info := porcupine.CheckOperationsVerbose(model, calls, 10*time.Second)
	last := 0
	for _, order := range info.PartialLinearizations()[0] {
		last = max(last, slices.Max(append(order, 0)))
	}
	var text strings.Builder
	for i, call := range calls[:min(last+4, len(calls))] {
		in, out := call.Input.(input), call.Output.(output)
		result := fmt.Sprintf("%d, revision %d, %v at %.3f", out.value, out.revision, out.err, out.at.Seconds())
		if out.at == never {
			result = "uncertain"
		} else if i < last-10 {
			continue
		}
		fmt.Fprintf(&text, "%9.3f %s: %s(%d, revision %d, ttl %v): %s\n", in.at.Seconds(), in.from, in.op, in.value, in.revision, in.ttl.Round(time.Millisecond), result)
	}
	return text.String()
}
