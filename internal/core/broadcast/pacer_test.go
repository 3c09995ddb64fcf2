package broadcast

import (
	"slices"
	"testing"
	"time"
)

var epoch = time.Unix(1e9, 0)

// newPacer returns a pacer for the default GossipNodes and size of packets.
func newPacer(interval time.Duration, broadcastRate int) *pacer {
	return &pacer{interval: interval, rates: ratesOf(broadcastRate, 4*testRoom, interval)}
}

// paced makes sends as early as the pacer allows, from start until end. It
// returns their times.
func paced(p *pacer, start, end time.Duration, size volume, isBacklog bool) (times []time.Duration) {
	for now := epoch.Add(start); ; {
		if now = p.due(woken, now); now.Sub(epoch) >= end {
			return times
		}
		times = append(times, now.Sub(epoch))
		p.spend(now, size, isBacklog)
	}
}

func TestFourSendsPassAtOnceAfterAPause(t *testing.T) {
	p, small := newPacer(interval, 0), volume{packets: 4, bytes: 400}
	for _, start := range []time.Duration{0, time.Hour} {
		got := paced(p, start, start+50*ms, small, false)
		if want := []time.Duration{start, start, start, start, start + 20*ms, start + 40*ms}; !slices.Equal(got, want) {
			t.Errorf("sends at %v, want %v", got, want)
		}
	}
}

func TestOrderedSendsKeepTheirGap(t *testing.T) {
	got := paced(newPacer(interval, 0), 0, 50*ms, volume{packets: 4, isOrdered: true}, false)
	if want := []time.Duration{0, 20 * ms, 40 * ms}; !slices.Equal(got, want) {
		t.Errorf("sends at %v, want %v", got, want)
	}
}

func TestEmptySendsAreFree(t *testing.T) {
	p := newPacer(interval, 0)
	for range 100 {
		p.spend(epoch, volume{}, false)
	}
	if at := p.due(woken, epoch); at != epoch {
		t.Errorf("a new broadcast waits for %v", at.Sub(epoch))
	}
}

func TestSustainedRates(t *testing.T) {
	for name, c := range map[string]struct {
		interval  time.Duration
		size      volume
		isBacklog bool
		perSecond int // packets
	}{
		"new broadcasts":           {interval, volume{packets: 4, bytes: 400}, false, 200},
		"new broadcasts in a WAN":  {500 * ms, volume{packets: 4, bytes: 400}, false, 80},
		"half-full backlog":        {interval, volume{packets: 4, bytes: 4 * 710}, true, 650},
		"full backlog":             {interval, volume{packets: 4, bytes: 4 * 1400}, true, defaultRate / 1400},
		"full backlog of a pair":   {interval, volume{packets: 1, bytes: 1400}, true, defaultRate / 1400},
		"full backlog in a WAN":    {500 * ms, volume{packets: 4, bytes: 4 * 1400}, true, 260},
		"a burst among few":        {interval, volume{packets: 1, bytes: 1400, newBytes: 1400}, true, defaultRate / 4 / 1400},
		"packets beyond the limit": {interval, volume{packets: 1, bytes: 64 << 10}, false, 9},
	} {
		p := newPacer(c.interval, 0)
		paced(p, 0, 10*time.Second, c.size, c.isBacklog) // uses up what the buckets have saved
		got := len(paced(p, 10*time.Second, 110*time.Second, c.size, c.isBacklog)) * c.size.packets / 100
		if got < c.perSecond-1 || got > c.perSecond+1 {
			t.Errorf("%s: %d packets per second, want %d", name, got, c.perSecond)
		}
	}
}

func TestBroadcastRate(t *testing.T) {
	const jumbo = 9000
	for name, c := range map[string]struct {
		interval  time.Duration
		rate      int
		size      volume
		perSecond int // bytes
	}{
		"a slow link":                  {interval, 80 << 10, volume{packets: 4, bytes: 4 * 1400}, 80 << 10},
		"a LAN":                        {interval, 10 << 20, volume{packets: 4, bytes: 4 * 1400}, 10 << 20},
		"a pair in a LAN":              {interval, 10 << 20, volume{packets: 1, bytes: 1400, newBytes: 1400}, 10 << 20 / 4},
		"quick rounds":                 {10 * ms, 0, volume{packets: 4, bytes: 4 * jumbo}, 100 * 4 * jumbo},
		"quick rounds of new messages": {10 * ms, 0, volume{packets: 1, bytes: jumbo, newBytes: jumbo}, 100 * 4 * jumbo},
		"less than rounds would carry": {10 * ms, 80 << 10, volume{packets: 4, bytes: 4 * jumbo}, 80 << 10},
	} {
		p := &pacer{interval: c.interval, rates: ratesOf(c.rate, 4*jumbo, c.interval)}
		paced(p, 0, time.Second, c.size, true) // uses up what the buckets have saved
		got := len(paced(p, time.Second, 21*time.Second, c.size, true)) * c.size.bytes / 20
		if margin := c.perSecond / 50; got < c.perSecond-margin || got > c.perSecond+margin {
			t.Errorf("%s: %d bytes per second, want %d", name, got, c.perSecond)
		}
	}
}

func TestRaisedRateAllowsMoreSends(t *testing.T) {
	for name, c := range map[string]struct {
		rate      int
		isOrdered bool
		perSecond int
	}{
		"a slow link":     {rate: 80 << 10, perSecond: 50},
		"a LAN":           {rate: 10 * defaultRate, perSecond: 500},
		"ordered changes": {rate: 10 * defaultRate, isOrdered: true, perSecond: 50},
	} {
		p, size := newPacer(interval, c.rate), volume{packets: 4, bytes: 400, isOrdered: c.isOrdered}
		paced(p, 0, time.Second, size, false) // uses up what the buckets have saved
		if got := len(paced(p, time.Second, 2*time.Second, size, false)); got != c.perSecond {
			t.Errorf("%s: %d sends per second, want %d", name, got, c.perSecond)
		}
	}
}

// A process that has waited for a CPU would otherwise send many small packets.
func TestRaisedRateSavesNoMoreSends(t *testing.T) {
	if got := paced(newPacer(interval, 10*defaultRate), 0, ms, volume{packets: 4, bytes: 400}, false); len(got) != burstSends {
		t.Errorf("%d sends at once", len(got))
	}
}

func TestExtremeSettingsCauseNoOverflow(t *testing.T) {
	p := newPacer(maxInterval, 1)
	p.spend(epoch, volume{packets: maxPackets, bytes: 1 << 30}, true)
	if wait := p.due(woken, epoch).Sub(epoch); wait < time.Hour {
		t.Errorf("the next send waits for %v", wait)
	}
}

func TestBytesOfHalfASecondAreSaved(t *testing.T) {
	sends := paced(newPacer(ms, defaultRate), 0, 10*ms, volume{packets: 1, bytes: defaultRate / 10}, false)
	if len(sends) != 6 {
		t.Errorf("%d sends at once, want 5 from the savings and one on credit", len(sends))
	}
}

func TestDelayOfEachDemand(t *testing.T) {
	p, sentAt := &pacer{interval: interval, began: epoch}, epoch.Add(time.Minute+50*ms)
	for d, want := range map[demand]time.Duration{woken: 0, backlog: 0, more: 20 * ms, retransmit: 100 * ms, poll: 150 * ms} {
		if got := p.due(d, sentAt).Sub(sentAt); got != want {
			t.Errorf("demand %d waits for %v, want %v", d, got, want)
		}
	}
}

// A busy process, or one with coarse timers, wakes up late.
func TestBacklogKeepsRaisedRateWhenWokenLate(t *testing.T) {
	const rate, late = 10 * defaultRate, 20 * ms
	p, size := newPacer(interval, rate), volume{packets: 4, bytes: 4 * 1400}
	bytes := 0
	for at := time.Duration(0); at < time.Second; at += late {
		bytes += len(paced(p, at, at+1, size, true)) * size.bytes
	}
	if bytes < rate {
		t.Errorf("%d bytes in a second, want at least %d", bytes, rate)
	}
}
