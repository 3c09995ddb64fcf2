package outboxtest

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/internal/testutil/testbed"
	"github.com/memberlist/memberlist/memberlisttest"
)

// TestRandomFaults checks the guarantees of the Outbox. One fault follows another,
// and members write during each. Then one member leaves, and one is lost for good.
func TestRandomFaults(t *testing.T) {
	longtest.ForEachSeed(t, longtest.Runs(2, 100), func(t *testing.T, seed uint64) {
		play(t, func(c *cluster) {
			h := newHistory(c, seed)
			c.grow(3 + h.IntN(longtest.Pick(8, 28)))
			faults := []func(){h.losePackets, h.slowOne, h.stallOne, h.unplugOne, h.partition, h.resetStreams}
			for _, i := range h.Perm(len(faults)) {
				faults[i]()
				time.Sleep(h.upTo(5 * time.Second))
			}
			h.leaveOne()
			h.loseOne()
		}, memberlisttest.WithSeed(seed))
	})
}

// TestRandomDeaths checks that each of several long outages in a row is repaired,
// although there are no periodic push/pulls. Members write until each outage ends.
func TestRandomDeaths(t *testing.T) {
	longtest.ForEachSeed(t, longtest.Runs(2, 100), func(t *testing.T, seed uint64) {
		play(t, func(c *cluster) {
			h := newHistory(c, seed)
			c.setup = func(_ int, conf *memberlist.Config, _ *store) { conf.PushPullInterval = onlyRepairs }
			c.grow(3 + h.IntN(longtest.Pick(8, 18)))
			for range 4 {
				h.outageWithDeaths([]int{1, 1 + h.IntN(len(h.stores)-1)}[h.IntN(2)])
				time.Sleep(h.upTo(5 * time.Second))
			}
		}, memberlisttest.WithSeed(seed))
	})
}

type history struct {
	*cluster
	*rand.Rand
}

// newHistory draws the preset of a cluster that has no members yet.
func newHistory(c *cluster, seed uint64) history {
	c.preset = testbed.DrawPreset(seed)
	c.t.Logf("the members have the %v preset", c.preset)
	return history{c, rand.New(rand.NewPCG(seed, 0))}
}

func (h history) upTo(limit time.Duration) time.Duration {
	return time.Duration(h.Int64N(int64(limit)))
}

func (h history) oneOf(members []*store) *store { return members[h.IntN(len(members))] }

// writeFor lets random writers make small writes, large ones and bursts.
func (h history) writeFor(length time.Duration, writers []*store) (writes []write) {
	const rounds = 10
	shapes := []struct{ count, size int }{{1, small}, {1, small}, {3, 1300}, {1, large}, {1, 100_000}, {200, small}}
	for range rounds {
		shape := shapes[h.IntN(len(shapes))]
		writes = append(writes, h.put(h.oneOf(writers), shape.count, shape.size)...)
		time.Sleep(length / rounds)
	}
	return writes
}

func (h history) losePackets() {
	lossy := lan
	lossy.Loss = 0.05 * h.Float64()
	h.t.Logf("%.1f %% of the packets are lost", 100*lossy.Loss)
	h.SetAll(lossy)
	h.wantWithin(aboutASecond, h.writeFor(2*time.Second, h.stores), h.stores)
	h.SetAll(lan)
}

// besideOne checks that the others get all writes during the fault of one member,
// and that this member gets them afterwards.
func (h history) besideOne(victim *store, end func()) {
	others := h.without(victim)
	writes := h.writeFor(h.upTo(time.Second), others)
	h.wantWithin(aboutASecond, writes, others)
	end()
	h.wantWithin(aboutASecond, asOfNow(writes), h.stores)
}

func (h history) slowOne() {
	victim := h.oneOf(h.stores)
	h.t.Logf("NotifyMsg of %s blocks", victim.name)
	release := victim.block()
	defer release()
	h.besideOne(victim, release)
}

func (h history) stallOne() {
	victim := h.oneOf(h.stores)
	h.t.Logf("%s stalls", victim.name)
	h.Pause(victim.name)
	h.besideOne(victim, func() { h.Resume(victim.name) })
}

// namesOf returns the names of so many random members.
func (h history) namesOf(count int) (names []string) {
	for _, i := range h.Perm(len(h.stores))[:count] {
		names = append(names, h.stores[i].name)
	}
	return names
}

// outageWithDeaths cuts some members off, until up to 10 seconds after the first death.
func (h history) outageWithDeaths(count int) {
	names, begun := h.namesOf(count), time.Now()
	h.Partition(names)
	var writes []write
	for h.IsComplete() {
		writes = append(writes, h.put(h.oneOf(h.stores), 1, small)...)
		time.Sleep(time.Second)
	}
	for range 1 + h.IntN(10) {
		writes = append(writes, h.put(h.oneOf(h.stores), 1, []int{small, large}[h.IntN(2)])...)
		time.Sleep(time.Second)
	}
	h.t.Logf("%v of %d were cut off for %v", names, len(h.stores), time.Since(begun))
	h.Heal()
	h.wantWithin(h.preset.Scale(afterDeath), asOfNow(writes), h.stores)
	h.WantComplete(time.Minute)
}

// outage cuts some members off for up to 1.5 seconds.
func (h history) outage(count int) {
	names, length := h.namesOf(count), h.upTo(1500*time.Millisecond)
	h.t.Logf("%v are cut off for %v", names, length)
	h.Partition(names)
	writes := h.writeFor(length, h.stores)
	h.Heal()
	h.wantWithin(aboutASecond, asOfNow(writes), h.stores)
}

func (h history) unplugOne() { h.outage(1) }

func (h history) partition() { h.outage(1 + h.IntN(len(h.stores)-1)) }

func (h history) resetStreams() {
	victim := h.oneOf(h.stores)
	h.t.Logf("the streams of %s are reset", victim.name)
	var writes []write
	for range 3 {
		writes = append(writes, h.writeFor(h.upTo(100*time.Millisecond), h.stores)...)
		for _, s := range h.without(victim) {
			h.Break(victim.name, s.name)
		}
	}
	h.wantWithin(aboutASecond, writes, h.stores)
}

func (h history) leaveOne() {
	leaver := h.oneOf(h.stores)
	h.t.Logf("%s leaves", leaver.name)
	writes := slices.Concat(h.writeFor(0, h.stores), h.writeFor(0, []*store{leaver}))
	h.leave(leaver)
	h.stores = h.without(leaver)
	h.wantWithin(aboutASecond, writes, h.stores)
	if leaver.hasWarned() {
		h.t.Errorf("the member warns:\n%s", leaver.log.String())
	}
}

// loseOne writes until after the member is declared dead.
func (h history) loseOne() {
	victim := h.oneOf(h.stores)
	h.t.Logf("%s is lost", victim.name)
	h.Partition([]string{victim.name})
	h.wantWithin(aboutASecond, h.writeFor(h.preset.Scale(15*time.Second), h.without(victim)), h.without(victim))
}
