package replica

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/format"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

// spareDelay is how long the copies for a voter outside the majority may wait.
const spareDelay = 2 * time.Millisecond

// owner is m0 in a group whose members are all voters of a map with owners.
type owner struct {
	*group
	voters []string
	keys   int // written so far
}

func newOwner(t *testing.T, voters int, changes ...func(*group)) *owner {
	o := &owner{group: newGroup(t, voters, Map, changes...)}
	for i := range voters {
		o.voters = append(o.voters, name(i))
	}
	for _, sp := range o.spaces {
		sp.SetOwned(o.voters)
	}
	o.ask(1)
	o.run(time.Second)
	return o
}

// ask writes a new key with a value of some bytes, and asks the voters to confirm it.
func (o *owner) ask(size int) *Ticket {
	o.put(0, fmt.Sprint(o.keys), strings.Repeat("v", size))
	o.keys++
	return o.members[0].ConfirmMapBy(o.time(0), o.spaces[0], o.voters)
}

// write is like ask, but expects the confirmation within some time.
func (o *owner) write(size int, within time.Duration) {
	o.t.Helper()
	ticket := o.ask(size)
	o.run(within)
	if !ticket.IsConfirmed() {
		o.t.Fatalf("change %d is not confirmed within %v", o.keys, within)
	}
	o.members[0].Release(ticket)
}

func TestBusyOwnerSharesSpareCopies(t *testing.T) {
	o, messages := newOwner(t, 3), 0
	o.lose = func(int, int, []byte) bool { messages++; return false }
	const writes = 100
	for range writes {
		o.write(1, 0)
		o.run(spareDelay / 10)
	}
	o.run(spareDelay)
	o.wantEqual()
	if messages > 5*writes/2 {
		t.Errorf("%d writes take %d messages, want little more than a push and a receipt each", writes, messages)
	}
}

func TestSpareCopiesThatDoNotWait(t *testing.T) {
	t.Run("after a pause", func(t *testing.T) {
		o := newOwner(t, 3)
		o.write(1, 0)
		o.wantEqual()
	})
	t.Run("with a distant majority", func(t *testing.T) {
		o := newOwner(t, 3)
		o.unnoticed(spareDelay*3/4, func() { o.ask(1) })
		o.unnoticed(spareDelay*3/4, func() { o.ask(1) })
		o.ask(1)
		o.run(0)
		o.want(fmt.Sprint(o.keys-1), "v")
	})
	t.Run("beyond the limit of a batch", func(t *testing.T) {
		o := newOwner(t, 3)
		for range 50 {
			o.write(500, 0)
		}
		o.want(fmt.Sprint(o.keys-1), strings.Repeat("v", 500))
		o.run(spareDelay)
		o.wantEqual()
	})
}

func TestSilentVoterDelaysBusyOwnerOnce(t *testing.T) {
	for silent := 1; silent <= 2; silent++ {
		o := newOwner(t, 3)
		o.write(1, 0)
		o.write(1, 0)
		o.lose = func(from, to int, _ []byte) bool { return to == silent }
		o.write(1, spareDelay)
		for range 100 {
			o.write(1, 0)
			o.run(spareDelay / 10)
		}
	}
}

func TestSpareCopyReplacesLostPushBeforeLaterOnes(t *testing.T) {
	o := newOwner(t, 3)
	o.lose = func(from, to int, _ []byte) bool { return to == 2 } // so m1 remains the quickest
	o.write(1, spareDelay/2)
	o.unnoticed(spareDelay/2, func() { o.ask(1) })
	o.write(1, spareDelay/2)
}

// The others may have deleted the keys meanwhile, and forgotten the tombstones.
func TestSuspendedOwnerSendsNoSpareCopies(t *testing.T) {
	o := newOwner(t, 3)
	o.write(1, 0)
	o.write(1, 0)
	o.now += 2 * o.options.TombstoneTTL
	o.members[0].Tick(o.time(0))
	for _, msg := range o.members[0].Take().Messages {
		if kindOf(msg.Msg) == format.Requested {
			t.Errorf("%s gets entries from before the suspension", msg.To)
		}
	}
}

// Messages are lost at random while tickets overlap.
func TestBusyOwnersChangesAreAtMajority(t *testing.T) {
	for seed := range uint64(longtest.Runs(10, 200)) {
		o := newOwner(t, 3+2*int(seed%2), withSeed(seed))
		o.lose = func(from, to int, msg []byte) bool { return o.rand.IntN(10) == 0 || onlyHandovers(from, to, msg) }
		var tickets []*Ticket // by key, from 1
		for confirmed := 0; confirmed < 100; o.run(time.Duration(o.rand.Int64N(int64(spareDelay / 2)))) {
			if len(tickets) < 100 {
				tickets = append(tickets, o.ask(1))
			}
			for ; confirmed < len(tickets) && tickets[confirmed].IsConfirmed(); confirmed++ {
				if holders := o.holdersOf(fmt.Sprint(confirmed + 1)); len(holders) <= len(o.voters)/2 {
					t.Fatalf("seed %d: key %d is confirmed, but only at %v", seed, confirmed+1, holders)
				}
			}
			if o.now > 2*time.Minute {
				t.Fatalf("seed %d: key %d is never confirmed", seed, confirmed+1)
			}
		}
	}
}
