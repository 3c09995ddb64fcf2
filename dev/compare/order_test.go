package compare

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/memberlist/memberlist/dev/compare/harness"
)

// TestCallbackOrder checks that both libraries call the delegates in the same
// order. It runs the same steps with a node of each library and compares the
// delegate calls of these two nodes. Their peers use hashicorp/memberlist in
// the first subtest, and our library in the second. Gossip can arrive before
// the push/pull of a join and change the order. So there are three attempts.
func TestCallbackOrder(t *testing.T) {
	skipWithRaceDetector(t)
	for _, peers := range []harness.Kind{harness.Reference, harness.Ours} {
		t.Run("among nodes of "+string(peers), func(t *testing.T) {
			differences := ""
			for range 3 {
				if differences = compareSteps(t, peers); differences == "" {
					return
				}
			}
			t.Error(differences)
		})
	}
}

// compareSteps runs the steps with both libraries. It returns a text about the
// steps with different events, or an empty string if there are none.
func compareSteps(t *testing.T, peers harness.Kind) (differences string) {
	reference, ours := runSteps(t, harness.Reference, peers), runSteps(t, harness.Ours, peers)
	for i, step := range reference {
		if !slices.Equal(step.events, ours[i].events) {
			differences += fmt.Sprintf("%s:\nreference %q\nours      %q\n", step.name, step.events, ours[i].events)
		}
	}
	return differences
}

// step is a step of the test, such as a join.
type step struct {
	name   string
	events []string // delegate calls at the node "tested" during the step
}

// recording is a cluster with the steps that were run in it.
type recording struct {
	*cluster
	steps []step
}

// longIntervals returns intervals for nodes without periodic push/pulls and
// with rare probes. So only the steps and gossip cause delegate calls.
func longIntervals() harness.Timers {
	timers := harness.FastTimers()
	timers.PushPullInterval = 0
	timers.ProbeInterval = 10 * time.Second
	timers.ProbeTimeout = 5 * time.Second
	// A join must add a new member by the push/pull, not by gossip. So the
	// push/pull must end before the first gossip about this member arrives.
	// Our library sends this gossip after 1/40 of the interval: 12.5 ms.
	timers.GossipInterval = 500 * time.Millisecond
	return timers
}

// runSteps runs all steps in a new cluster. The node "tested" has the library
// tested, and the nodes "peer-1" and "peer-2" have the library peers.
func runSteps(t *testing.T, tested, peers harness.Kind) []step {
	s := recording{cluster: newCluster(t)}
	for _, name := range []string{"tested", "peer-1", "peer-2"} {
		library := peers
		if name == "tested" {
			library = tested
		}
		s.define(library, harness.Settings{
			Name: name, Bind: "127.0.0.1", Protocol: 2, PacketSize: 1400, Compress: true,
			VerifyIncoming: true, VerifyOutgoing: true, Timers: longIntervals(),
		})
	}
	s.step("create", "NotifyJoin tested", func() { s.startNode("tested") })
	s.startNode("peer-1")
	s.step("join another", "MergeRemoteState peer-1 join=true", func() { s.join("tested", "peer-1") })
	s.startNode("peer-2")
	s.step("be joined", "MergeRemoteState peer-2 join=true", func() { s.join("peer-2", "tested") })
	s.waitAgreementAfter("the joins")
	s.step("join once more", "MergeRemoteState peer-1 join=true", func() { s.join("tested", "peer-1") })
	s.step("update of another", "NotifyUpdate peer-2", func() { s.update("peer-2") })
	s.step("own update", "NotifyUpdate tested", func() { s.update("tested") })
	s.step("another leaves", "NotifyLeave peer-2", func() { s.leave("peer-2") })
	s.step("leave", "NotifyLeave tested", func() {
		if err := s.running["tested"].Leave(timeout); err != nil {
			t.Error(err)
		}
	})
	s.step("shutdown", "", func() { s.stopNode("tested") })
	return s.steps
}

// step calls f and waits for a delegate call at the node "tested" that begins
// with lastEvent. It stores all calls up to this one. If lastEvent is empty, it
// does not wait.
func (s *recording) step(name, lastEvent string, f func()) {
	s.t.Helper()
	var events []string
	s.apps["tested"].TakeLog()
	f()
	s.eventually(name, func() string {
		events = append(events, s.apps["tested"].TakeLog()...)
		end := slices.IndexFunc(events, func(e string) bool { return strings.HasPrefix(e, lastEvent) })
		if end < 0 && lastEvent != "" {
			return "no event " + lastEvent
		}
		events = events[:end+1]
		return ""
	})
	s.steps = append(s.steps, step{name, normalize(events)})
}

// update changes the metadata of a node and waits until all nodes have received
// it.
func (s *recording) update(name string) {
	s.t.Helper()
	s.metas[name] = "new meta"
	s.apps[name].SetMeta(s.metas[name])
	if err := s.running[name].Update(timeout); err != nil {
		s.t.Error(err)
	}
	s.waitAgreementAfter("update of " + name)
}

// normalize removes differences between the events of a step that do not
// matter:
//
//   - The states of members are removed, because hashicorp/memberlist does not
//     set them.
//   - Gossip causes a random number of NotifyAlive calls. Those without a
//     consequence are removed (see hasConsequence).
//   - Of several equal events, only the last is kept.
//   - Consecutive calls of the same method are sorted, because the members in a
//     push/pull have no fixed order.
func normalize(events []string) (kept []string) {
	for i, event := range events {
		if words := strings.Fields(event); strings.HasPrefix(event, "Notify") {
			event = strings.Join(words[:2], " ")
		}
		if name, ok := strings.CutPrefix(event, "NotifyAlive "); ok && !hasConsequence(events[i+1:], name) {
			continue
		}
		kept = append(kept, event)
	}
	for i, k := range slices.Backward(kept) {
		if slices.Contains(kept[i+1:], k) {
			kept = slices.Delete(kept, i, i+1)
		}
	}
	for from := 0; from < len(kept); {
		to, method := from, strings.Fields(kept[from])[0]
		for to < len(kept) && strings.HasPrefix(kept[to], method) {
			to++
		}
		slices.Sort(kept[from:to])
		from = to
	}
	return kept
}

// hasConsequence reports whether normalize keeps a NotifyAlive call for a
// member. later contains the events after the call. The call is kept in two
// cases: it belongs to a push/pull, or the member joins or is updated before
// the end of the next push/pull.
func hasConsequence(later []string, member string) bool {
	inPushPull := true // unless a push/pull begins after the call
	for _, e := range later {
		switch {
		case strings.HasPrefix(e, "NotifyMerge"): // a push/pull begins
			inPushPull = false
		case strings.HasPrefix(e, "NotifyJoin "+member), strings.HasPrefix(e, "NotifyUpdate "+member):
			return true
		case strings.HasPrefix(e, "MergeRemoteState"): // the push/pull ends
			return inPushPull
		}
	}
	return false
}
