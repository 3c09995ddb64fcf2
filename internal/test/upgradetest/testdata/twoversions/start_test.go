package twoversions

import (
	"io"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	memberlist "github.com/memberlist/memberlist/current"
)

// A member of 0.16.3 must find a second directory complete. If no member reports
// that one, it waits ten seconds for each member that shares no data.
func TestRolledBackMemberStartsQuickly(t *testing.T) {
	for _, hasPlainMember := range []bool{false, true} {
		before, after := medianTimeOfRestart(t, earlier, hasPlainMember), medianTimeOfRestart(t, current, hasPlainMember)
		if after > before+100*time.Millisecond {
			t.Errorf("plain member %v: Start takes %v among current members, and %v among those of the release", hasPlainMember, after, before)
		}
	}
}

// medianTimeOfRestart returns the median of five restarts. Among members of either
// version, about one start in a thousand repeats a request for the maps after 250 ms.
func medianTimeOfRestart(t *testing.T, others version, hasPlainMember bool) time.Duration {
	var times []time.Duration
	for range 5 {
		times = append(times, timeOfRestart(t, others, hasPlainMember))
	}
	slices.Sort(times)
	return times[len(times)/2]
}

// timeOfRestart returns how long a member of the release takes to start in place
// of one of three members.
func timeOfRestart(t *testing.T, others version, hasPlainMember bool) (took time.Duration) {
	synctest.Test(t, func(t *testing.T) {
		h := newHistory(t)
		for _, name := range names {
			h.start(others, name)
		}
		if hasPlainMember {
			h.startPlainMember()
		}
		h.work(time.Minute)
		h.check(h.members["a"].node.Close())
		time.Sleep(time.Second)
		begun := time.Now()
		h.start(earlier, "a")
		took = time.Since(begun)
		h.verify()
	})
	return took
}

// startPlainMember adds a member that does not use package cluster.
func (h *history) startPlainMember() {
	conf := memberlist.DefaultLANConfig()
	conf.Name, conf.Transport, conf.LogOutput = "plain", h.net.Transport("plain"), io.Discard
	list, err := memberlist.Create(conf)
	h.check(err)
	h.t.Cleanup(func() { _ = list.Shutdown() })
	_, err = list.Join([]string{h.net.Addr("b")})
	h.check(err)
}
