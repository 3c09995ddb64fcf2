package peers

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/format"
)

const detectionTime = 15 * time.Second

// Members of a cluster of five are declared dead at these times, and do not return.
func TestOnlyMembersLostTogetherOutnumber(t *testing.T) {
	const s = time.Second
	for name, test := range map[string]struct {
		at         []time.Duration
		wantRivals int
	}{
		"a minority":                       {[]time.Duration{0, 5 * s}, 0},
		"a majority":                       {[]time.Duration{0, 5 * s, 10 * s}, 3},
		"a majority that is noticed late":  {[]time.Duration{0, 40 * s, 80 * s}, 3},
		"a majority, one by one":           {[]time.Duration{0, 60 * s, 120 * s}, 0},
		"a majority, and later one more":   {[]time.Duration{0, s, 2 * s, 120 * s}, 4},
		"all others, one by one":           {[]time.Duration{0, 60 * s, 120 * s, 180 * s}, 4},
		"a minority of what has remained":  {[]time.Duration{0, s, 120 * s}, 0},
		"as many as remain after the next": {[]time.Duration{0, 120 * s, 121 * s}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			d, replicas := NewDepartures(detectionTime), 5
			for i, at := range test.at {
				replicas--
				d.Add(&Peer{Name: fmt.Sprint(i)}, at, replicas)
			}
			d.GiveUp(time.Hour, replicas, replicas)
			if got := d.Names((*Departure).MayRun); len(got) != test.wantRivals {
				t.Errorf("an hour later, %v count as running, want %d members", got, test.wantRivals)
			}
		})
	}
}

// No member lists its maps. x has a data directory, and is lost first.
func TestWhenDataDirectoryIsGivenUp(t *testing.T) {
	peer := func(name string, stores bool) *Peer {
		return &Peer{Name: name, Announcement: format.Announcement{Process: 1, HasMany: true, Stores: stores}}
	}
	type events map[time.Duration]func(*Departures, time.Duration)
	lose := func(stores bool) func(*Departures, time.Duration) {
		return func(d *Departures, now time.Duration) { d.Add(peer("y", stores), now, 5) }
	}
	back := func(d *Departures, now time.Duration) { d.Return("y", now) }
	const m = time.Minute
	for name, test := range map[string]struct {
		events   events
		withRoom int
		want     []string
	}{
		"alone":                          {nil, 5, nil},
		"without room for its maps":      {nil, 1, []string{"x"}},
		"with another one":               {events{m: lose(true)}, 5, []string{"x", "y"}},
		"with a member without one":      {events{m: lose(false)}, 5, []string{"x", "y"}},
		"long before another one":        {events{6 * m: lose(true)}, 5, nil},
		"with one that returns":          {events{m: lose(true), 20 * m: back}, 5, nil},
		"with one that returns, briefly": {events{m: lose(true), 20 * m: back, 21 * m: lose(true)}, 5, []string{"x", "y"}},
	} {
		t.Run(name, func(t *testing.T) {
			d := NewDepartures(detectionTime)
			d.Add(peer("x", true), 0, 5)
			for now := time.Duration(0); now < time.Hour; now += 10 * time.Second {
				if event := test.events[now]; event != nil {
					event(&d, now)
				}
				d.GiveUp(now, 5, test.withRoom)
			}
			if got := d.Names((*Departure).MayReturn); !slices.Equal(got, test.want) {
				t.Errorf("an hour later, %v are awaited, want %v", got, test.want)
			}
		})
	}
}
