package broadcast

import (
	"slices"
	"testing"
	"time"
)

var epoch = time.Unix(1e9, 0)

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
	p, small := &pacer{interval: interval}, volume{packets: 4, bytes: 400}
	for _, start := range []time.Duration{0, time.Hour} {
		got := paced(p, start, start+50*ms, small, false)
		if want := []time.Duration{start, start, start, start, start + 20*ms, start + 40*ms}; !slices.Equal(got, want) {
			t.Errorf("sends at %v, want %v", got, want)
		}
	}
}

func TestOrderedSendsKeepTheirGap(t *testing.T) {
	got := paced(&pacer{interval: interval}, 0, 50*ms, volume{packets: 4, isOrdered: true}, false)
	if want := []time.Duration{0, 20 * ms, 40 * ms}; !slices.Equal(got, want) {
		t.Errorf("sends at %v, want %v", got, want)
	}
}

func TestEmptySendsAreFree(t *testing.T) {
	p := &pacer{interval: interval}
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
		"full backlog":             {interval, volume{packets: 4, bytes: 4 * 1400}, true, bytesPerSecond / 1400},
		"full backlog of a pair":   {interval, volume{packets: 1, bytes: 1400}, true, bytesPerSecond / 1400},
		"full backlog in a WAN":    {500 * ms, volume{packets: 4, bytes: 4 * 1400}, true, 260},
		"a burst among few":        {interval, volume{packets: 1, bytes: 1400, newBytes: 1400}, true, bytesPerSecond / 4 / 1400},
		"packets beyond the limit": {interval, volume{packets: 1, bytes: 64 << 10}, false, 9},
	} {
		p := &pacer{interval: c.interval}
		paced(p, 0, 10*time.Second, c.size, c.isBacklog) // uses up what the buckets have saved
		got := len(paced(p, 10*time.Second, 110*time.Second, c.size, c.isBacklog)) * c.size.packets / 100
		if got < c.perSecond-1 || got > c.perSecond+1 {
			t.Errorf("%s: %d packets per second, want %d", name, got, c.perSecond)
		}
	}
}

func TestBytesOfHalfASecondAreSaved(t *testing.T) {
	sends := paced(&pacer{interval: ms}, 0, 10*ms, volume{packets: 1, bytes: bytesPerSecond / 10}, false)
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
