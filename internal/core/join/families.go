package join

// This file gives the node's own address family a head start. A lone node advertises
// the local address of its first connection, whichever side has opened it. So IPv4
// and IPv6 must not race for that. They also lead to the same hosts, so joins in both
// would put each large state on the link twice.

import (
	"context"
	"net/netip"
	"sync"
	"time"
)

const (
	// headStart is the delay that RFC 8305, section 5, recommends.
	headStart = 250 * time.Millisecond
	// stallTime is the time without a byte after which connected joins no longer
	// extend the head start. A seed's LocalState usually takes less.
	stallTime = time.Second
)

// families orders the joins of one attempt.
type families struct {
	lead, stall time.Duration
	moved       func(netip.Addr) int64 // see Options.Moved
	own         netip.Addr             // the advertised address
	joins       sync.WaitGroup         // in that family
	ended       chan struct{}          // closed when all of them have ended
}

// newFamilies leaves the other family at least half the time until the deadline,
// unless a state is moving.
func newFamilies(ctx context.Context, own netip.Addr, moved func(netip.Addr) int64) *families {
	f := &families{lead: headStart, stall: stallTime, moved: moved, own: own, ended: make(chan struct{})}
	if deadline, ok := ctx.Deadline(); ok {
		f.lead = min(f.lead, time.Until(deadline)/2)
		f.stall = min(f.stall, time.Until(deadline)/2-f.lead)
	}
	return f
}

// inTurn returns a function that calls join when it is the turn of addr. The caller
// must run it.
func (f *families) inTurn(addr netip.AddrPort, join func()) func() {
	if addr.Addr().Is4() == f.own.Is4() {
		f.joins.Add(1)
		return func() {
			defer f.joins.Done()
			join()
		}
	}
	return func() {
		f.awaitHeadStart()
		join()
	}
}

// awaitHeadStart returns when the joins in the node's own family have ended, have
// not connected in time, or stall.
func (f *families) awaitHeadStart() {
	var before int64
	for wait := f.lead; wait > 0; wait = f.stall {
		select {
		case <-f.ended:
			return
		case <-time.After(wait):
		}
		moved := f.moved(f.own)
		if moved == before {
			return
		}
		before = moved
	}
}

// awaitOwn waits for the joins in the node's own family, and then starts the
// others. It is called after the last call of inTurn.
func (f *families) awaitOwn() {
	f.joins.Wait()
	close(f.ended)
}
