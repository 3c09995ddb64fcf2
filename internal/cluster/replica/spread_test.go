package replica

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/entries"
	"github.com/memberlist/memberlist/internal/cluster/format"
	"github.com/memberlist/memberlist/internal/cluster/repair"
	"github.com/memberlist/memberlist/internal/cluster/spread"
)

func total(bytes map[format.Kind]int) (sum int) {
	for _, n := range bytes {
		sum += n
	}
	return sum
}

func TestBurstReachesEachMemberOnce(t *testing.T) {
	g := newGroup(t, 20, Map)
	g.fill(7, 2000, "value")
	g.put(7, "large", strings.Repeat("x", 500_000))
	g.run(100 * time.Millisecond)
	g.wantEqual()
	g.run(time.Minute)
	if perMember := total(g.bytes) / 19; perMember > 600_000 || g.members[7].IsSending() {
		t.Errorf("%d bytes were sent to each member: %v", perMember, g.bytes)
	}
}

func TestBurstAvoidsUnreachableMembers(t *testing.T) {
	for broken := 1; broken < 12; broken++ {
		g := newGroup(t, 12, Map)
		g.lose = func(_, to int, _ []byte) bool { return to == broken }
		g.put(0, "large", strings.Repeat("x", 5000))
		g.run(100 * time.Millisecond)
		g.stop(broken)
		g.wantEqual()
	}
}

// Each large value is a burst, for which comparisons wait.
func TestBurstsDoNotPreventComparisons(t *testing.T) {
	for _, pause := range []time.Duration{repair.BurstPause / 2, repair.BurstPause, repair.BurstPause + 10*time.Millisecond, 3 * repair.BurstPause} {
		g := newGroup(t, 2, Map)
		g.unnoticed(0, func() { g.put(0, "lost", "v") })
		for begun := g.now; g.now-begun < 2*repair.MaxBurstWait; g.run(pause) {
			g.put(0, "large", strings.Repeat("x", 1000))
		}
		if g.get(1, "lost") != "v" {
			t.Errorf("with a burst every %v, a lost change is not repaired", pause)
		}
	}
}

func TestBurstEntersEachZoneOnce(t *testing.T) {
	g := newGroup(t, 24, Map)
	zone := func(i int) string { return fmt.Sprint("zone", i%7%3) }
	for i := range g.members {
		g.options.Zone = zone(i)
		g.start(i, nil)
	}
	g.run(time.Minute)
	for writer := range 7 {
		crossings := 0
		g.lose = func(from, to int, msg []byte) bool {
			if len(msg) > 5000 && zone(from) != zone(to) {
				crossings++
			}
			return false
		}
		g.put(writer, "large", strings.Repeat("x", 5000))
		g.run(10 * time.Second)
		if g.wantEqual(); crossings != 2 {
			t.Errorf("the value of m%d has crossed %d times into 2 other zones", writer, crossings)
		}
	}
}

// Nothing takes the broadcasts of a member, which receives and makes many
// changes.
func TestQueueIsBounded(t *testing.T) {
	g := newGroup(t, 2, Map)
	for i := range 2000 {
		msg := broadcast(g.spaces[0].Ref, &entries.Entry{Key: fmt.Sprint(i), Value: strings.Repeat("x", 700), Writer: "m1", Version: 1})
		g.send(1, 0, msg)
		g.put(0, fmt.Sprint("own", i), "v")
	}
	if size := g.members[0].gossip.Size(); size > spread.MaxQueuedBytes || size < spread.MaxQueuedBytes/2 {
		t.Errorf("the queue has %d bytes", size)
	}
	g.now += spread.MaxQueuedAge + time.Second
	if msgs := g.takeBroadcasts(0); len(msgs) > 0 || g.members[0].HasBroadcasts() {
		t.Errorf("%d old broadcasts are sent", len(msgs))
	}
}

func TestWaitingDoesNotExtendLifetime(t *testing.T) {
	g := newGroup(t, 2, Map)
	g.putTTL(0, "small", "v", 8*time.Second)
	g.putTTL(0, "large", strings.Repeat("x", 5000), 8*time.Second)
	g.members[0].Take()
	g.members[0].Tick(g.time(0))
	burst := g.members[0].Take().Messages[0].Msg
	g.now += 5 * time.Second
	g.send(0, 1, g.takeBroadcasts(0)[0])
	g.send(0, 1, Delayed(burst, 5*time.Second))
	before := g.spaces[1].Len()
	g.unnoticed(3*time.Second, func() {})
	if after := g.spaces[1].Len(); before != 2 || after != 0 {
		t.Errorf("the receiver has %d values, and %d after their end", before, after)
	}
}

func TestUnknownSpacesAreForwardedOnce(t *testing.T) {
	g := newGroup(t, 2, Map)
	g.spaces[0], _ = g.members[0].Open(g.time(0), Map, "other")
	g.run(time.Second)
	g.put(0, "k", "v")
	msg, size := g.takeBroadcasts(0)[0], g.members[1].Size()
	for _, want := range []int{1, 0} {
		g.send(0, 1, msg)
		if n := len(g.takeBroadcasts(1)); n != want || g.members[1].Size() != size {
			t.Errorf("the entry is stored, or forwarded %d times instead of %d", n, want)
		}
	}
}

func TestIdleTraffic(t *testing.T) {
	for _, maps := range []int{0, 2 * format.MaxListed} {
		g := newGroup(t, 5, Map)
		g.fill(0, 1000, "value")
		for k := range maps {
			for i, m := range g.members {
				g.spaces[i], _ = m.Open(g.time(i), Map, fmt.Sprint("map", k))
			}
			g.put(k%5, "k", "v")
		}
		g.run(time.Minute)
		g.want("k", strings.Repeat("v", min(maps, 1)))
		clear(g.bytes)
		g.broadcasts = 0
		g.run(10 * time.Minute)
		if perSecond := float64(total(g.bytes)) / 5 / 600; perSecond > 4 || g.broadcasts > 0 {
			t.Errorf("with %d more maps: %.1f bytes per member and second, and %d broadcasts", maps, perSecond, g.broadcasts)
		}
		clear(g.bytes)
		g.members[0].Unsaved(g.time(0))
		g.members[0].Open(g.time(0), Map, "one more")
		g.put(0, "k", "w")
		g.run(5 * time.Second)
		if records := g.members[0].Unsaved(g.time(0)).Records; total(g.bytes) > 2000 || len(records) > 3 || len(records[len(records)-1]) > 100 {
			t.Errorf("with %d more maps, a map and a change cause %d bytes and %d records", maps, total(g.bytes), len(records))
		}
	}
}

func TestLimits(t *testing.T) {
	g := newGroup(t, 2, Map, withMaxBytes(10_000))
	m, sp := g.members[0], g.spaces[0]
	g.members[1].Store.MaxBytes = 1000
	for key, value := range map[string]string{strings.Repeat("k", MaxKey+1): "", "k": strings.Repeat("v", MaxValue+1)} {
		if err := m.Put(g.time(0), sp, key, value, 0); !errors.Is(err, ErrTooLarge) {
			t.Errorf("%d and %d bytes: %v", len(key), len(value), err)
		}
	}
	var err error
	for i := 0; err == nil; i++ {
		err = m.Put(g.time(0), sp, fmt.Sprint(i), "value", 0)
	}
	if !errors.Is(err, ErrFull) || m.Size() > m.MaxBytes {
		t.Errorf("a full store has %d bytes: %v", m.Size(), err)
	}
	g.put(0, "1", "other")
	g.delete(0, "absent")
	for i := 0; m.Delete(g.time(0), sp, fmt.Sprint("absent", i)) == nil && i < 1000; i++ {
	}
	g.delete(0, "2")
	g.run(time.Second)
	if own, other := m.Size(), g.members[1].Size(); own > 15_000 || other > 2000 || g.dropped["store full"] == 0 {
		t.Errorf("stores of 10,000 and 1,000 bytes have %d and %d", own, other)
	}
}

// A copy of a message may arrive minutes after the first one.
func TestLateTopicMessage(t *testing.T) {
	g := newGroup(t, 2, Topic)
	_, err := g.members[0].Publish(g.time(0), g.spaces[0], "text")
	g.must(err)
	msg := g.takeBroadcasts(0)[0]
	for _, want := range []int{1, 0, 0} {
		g.send(0, 1, msg)
		if got := len(g.members[1].Take().Changes); got != want {
			t.Errorf("after %v, a copy causes %d changes, want %d", g.now, got, want)
		}
		g.run(3 * time.Minute)
	}
}

func TestWatcherForgetsKeysThatCameAndWent(t *testing.T) {
	g := newGroup(t, 1, Map)
	g.put(0, "known", "v")
	g.members[0].Take()
	g.delete(0, "known")
	var w Watcher
	for i := range 5 * minUnreadKeys {
		g.put(0, fmt.Sprint(i), "v")
		g.delete(0, fmt.Sprint(i))
		for _, c := range g.members[0].Take().Changes {
			w.Add(c)
		}
	}
	if first, _ := w.Next(g.spaces[0]); first.Key != "known" || !first.Deleted || w.unread.Len() > 2*minUnreadKeys {
		t.Errorf("the first of %d keys is %q", w.unread.Len(), first.Key)
	}
}

// A member misses the last change, and the comparisons that follow are lost,
// too. It must not have to wait for a summary.
func TestChangedSpaceIsComparedTwice(t *testing.T) {
	g := newGroup(t, 2, Map)
	for _, m := range g.members {
		m.schedule.summaryAt = never
	}
	g.unnoticed(0, func() { g.put(0, "k", "v") })
	g.unnoticed(g.members[0].schedule.changedAt-g.time(0).Now, func() {})
	g.run(3 * changedInterval / 2)
	g.want("k", "v")
}
