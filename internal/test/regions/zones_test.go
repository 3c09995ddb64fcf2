package regions_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/memberlisttest"
)

// longestDelay is that between the regions 0 and 2 of threeRegions.
const longestDelay = 110 * time.Millisecond

// threeRegions has member i in region i % 3.
func threeRegions(size int, zone func(member int) string) setup {
	delays := [3][3]time.Duration{{1, 35, 110}, {35, 1, 75}, {110, 75, 1}}
	return setup{
		size: size, region: func(i int) int { return i % 3 },
		delay:     func(a, b int) time.Duration { return delays[a%3][b%3] * time.Millisecond },
		configure: func(i int, c *memberlist.Config) { c.Zone, c.LargeBroadcastSize = zone(i), 1<<20 },
	}
}

func byRegion(member int) string { return fmt.Sprint("region-", member%3) }

// cutOuterRegions cuts the links between the regions 0 and 2.
func cutOuterRegions(a, b int, link *memberlisttest.Conditions) {
	link.Cut = a%3 != b%3 && a%3+b%3 == 2
}

// docs/measurements.md has the figures that this test logs.
func TestThreeRegions(t *testing.T) {
	longtest.Require(t)
	const count, size = 150, 130
	var without result
	synctest.Test(t, func(t *testing.T) {
		t.Log("without zones:")
		without = start(t, threeRegions(60, func(int) string { return "" })).load(t, count, size)
	})
	synctest.Test(t, func(t *testing.T) {
		c := start(t, threeRegions(60, byRegion))
		check := func(when string, count int) {
			t.Log(when)
			c.wantCheapAndFast(t, c.load(t, count, size), without.bytes)
		}
		check("with zones:", count)
		c.eachLink(cutOuterRegions)
		check("while two regions are cut off from each other:", 3*count) // its p99 is near the limit, and varies less with more
		c.eachLink(func(int, int, *memberlisttest.Conditions) {})
		check("after that cut:", count)
		c.killThird()
		time.Sleep(time.Minute) // nothing repairs what broadcasts miss until the killed members are suspected
		check("after a third of each zone was killed:", count)
	})
}

func TestFewBroadcastsCrossZones(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, threeRegions(27, byRegion))
		// The probes and a ninth of the transmissions cross. Without zones, 69 % do.
		if r := c.load(t, 20, 500); r.crossing > 0.2 || r.missing > c.size/3 || r.bytes > 8*500 {
			t.Errorf("%+v", r)
		}
		if got := c.members[0].Zone(name(1)); got != byRegion(1) {
			t.Errorf("the zone of %s is %q", name(1), got)
		}
	})
}

func TestLargeBroadcastsCrossOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const count, size = 3, 20_000
		c := start(t, threeRegions(12, byRegion))
		r := c.load(t, count, size)
		if copies := c.crossing.Load() / (count * size); copies != 2 || r.missing != 0 {
			t.Errorf("%d copies cross to 2 other zones; %d deliveries are missing", copies, r.missing)
		}
		clear(c.arrivals)
		c.eachLink(cutOuterRegions)
		for _, m := range c.members[:3] {
			m.queue.QueueBroadcast(broadcast(append([]byte(m.LocalNode().Name[3:]), make([]byte, size)...)))
		}
		time.Sleep(10 * time.Second)
		c.mu.Lock()
		defer c.mu.Unlock()
		deliveries := 0
		for _, times := range c.arrivals {
			deliveries += len(times)
		}
		if want := 3 * (c.size - 1); deliveries > want || deliveries < want-3 { // half of the detour's links are cut
			t.Errorf("%d deliveries during a cut, want %d", deliveries, want)
		}
	})
}

func TestMembersWithoutZoneGetEverything(t *testing.T) {
	zones := []string{"", "", "alone", "a", "a", "a", "b", "b"}
	synctest.Test(t, func(t *testing.T) {
		s := threeRegions(len(zones), func(i int) string { return zones[i] })
		configure := s.configure
		s.configure = func(i int, c *memberlist.Config) {
			configure(i, c)
			c.RetransmitMult = 16 // so that no broadcast is missed by chance
		}
		c := start(t, s)
		for _, size := range []int{100, 5000} {
			if r := c.load(t, 10, size); r.missing != 0 {
				t.Errorf("%d deliveries of %d bytes are missing", r.missing, size)
			}
		}
	})
}

// Nine of the twelve hosts of a zone vanish. The broadcasts of the next seconds
// go to members that are not suspected yet.
func TestMostOfZoneVanishes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const perZone, lost, count = 12, 9, 40
		c := start(t, setup{
			size:      2 * perZone,
			delay:     func(int, int) time.Duration { return 200 * time.Microsecond },
			configure: func(i int, c *memberlist.Config) { c.Zone = fmt.Sprint("zone-", i/perZone) },
		})
		c.eachLink(func(a, b int, link *memberlisttest.Conditions) { link.Cut = a < lost || b < lost })
		for _, m := range c.members[:lost] {
			m.Shutdown()
			m.killed = true
		}
		c.load(t, count, 20)
		time.Sleep(10 * time.Second)
		c.mu.Lock()
		defer c.mu.Unlock()
		missing := count * len(c.living())
		for _, times := range c.arrivals {
			missing -= len(times)
		}
		t.Log(missing, "deliveries are missing in the end")
		if missing > count*len(c.living())/100 {
			t.Error("want at most 1 %")
		}
	})
}
