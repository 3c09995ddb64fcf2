package handover

import (
	"slices"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/entries"
	"github.com/memberlist/memberlist/internal/cluster/format"
	"github.com/memberlist/memberlist/internal/cluster/repair"
)

// delivery is member a, which delivers a map with a floor to member b. The map
// of b has a value that the floor shows to be deleted.
type delivery struct {
	*goalHistory
	store    entries.Store
	comparer repair.Comparer
	theirs   repair.Copy
	ticket   *Ticket
}

var deliveredFloor = entries.Floor{From: 1, UpTo: 1e15}

func staleValue() *entries.Entry {
	return &entries.Entry{Key: "deleted", Value: "v", Writer: "b", Version: deliveredFloor.UpTo}
}

func newDelivery(knowsFloors bool) *delivery {
	d := &delivery{goalHistory: newGoalHistory(0), comparer: repair.Comparer{Self: "a", MaxAnswer: 1 << 20}}
	d.store.Options = entries.Options{Self: "a", MaxBytes: 1 << 20, TombstoneTTL: time.Hour}
	d.store.Advance(entries.Time{Wall: 2 * deliveredFloor.UpTo}, false)
	d.theirs.Ref, d.theirs.State = d.space.local.Ref, format.Complete
	d.store.Merge(&d.theirs.Map, staleValue())
	d.space.local.SetFloor(deliveredFloor)
	d.Roster.Join("b", 0)
	d.Roster.Update(d.Roster.Alive["b"], format.Announcement{HasMany: true, KnowsFloors: knowsFloors}, true)
	d.ticket = d.Deliver(0, "b", []*Space{d.space})
	return d
}

// play lets b answer each message, and returns the kinds of those that follow
// its hashes. The answer to a Want takes some time.
func (d *delivery) play(t *testing.T, wantTime time.Duration) (kinds []format.Kind) {
	question := d.Tick(0, Situation{})[0]
	buckets, _ := d.ReceiveDigest(&d.comparer, d.space, question.Route, d.theirs.Describe())
	hashes := new(repair.Comparer).ReceiveBuckets(&d.theirs, &buckets.Messages[0]).Messages[0]
	hashes.From = "b"
	for msgs := d.ReceiveHashes(&d.comparer, d.space, &hashes); len(msgs) > 0; {
		if d.ticket.IsConfirmed() {
			t.Errorf("the ticket is confirmed before the answer to %+v", msgs[0])
		}
		kinds = append(kinds, msgs[0].Kind)
		answer := format.Message{From: "b", Route: msgs[0].Route}
		if msgs[0].Kind == format.Want {
			d.comparer.Now += wantTime
			d.store.Merge(&d.space.local.Map, staleValue())
			msgs = d.ReceiveWanted(&d.comparer, d.space, &answer, []string{staleValue().Key})
		} else {
			msgs = d.ReceiveReceipt(d.comparer.Now, &answer)
		}
	}
	return kinds
}

// A member that took the floor while it has a deleted value would keep that value.
func TestFloorFollowsTheTombstonesThatItStandsFor(t *testing.T) {
	withoutFloor := []format.Kind{format.Want, format.Requested}
	for name, c := range map[string]struct {
		knowsFloors bool
		floor       entries.Floor // of b
		wantTime    time.Duration
		want        []format.Kind
		isConfirmed bool
	}{
		"it lacks the floor":            {true, entries.Floor{}, 0, append(withoutFloor, format.Floor), true},
		"it has a lower one":            {true, entries.Floor{From: 1, UpTo: 2}, 0, append(withoutFloor, format.Floor), true},
		"it has the floor":              {true, deliveredFloor, 0, withoutFloor, true},
		"it knows no floors":            {false, entries.Floor{}, 0, withoutFloor, true},
		"the tombstones may have ended": {true, entries.Floor{}, entries.RefutationTTL, withoutFloor, false},
	} {
		t.Run(name, func(t *testing.T) {
			d := newDelivery(c.knowsFloors)
			d.theirs.SetFloor(c.floor)
			if got := d.play(t, c.wantTime); !slices.Equal(got, c.want) || d.ticket.IsConfirmed() != c.isConfirmed {
				t.Errorf("sent %v, confirmed: %v; want %v, %v", got, d.ticket.IsConfirmed(), c.want, c.isConfirmed)
			}
		})
	}
}
