package join

// This file gives the node's own address family a head start. A lone node advertises
// the local address of its first connection, whichever side has opened it. So IPv4
// and IPv6 must not race for that.

import (
	"context"
	"net/netip"
	"sync"
	"time"
)

// headStart is the delay that RFC 8305, section 5, recommends.
const headStart = 250 * time.Millisecond

// families orders the joins of one attempt.
type families struct {
	lead  time.Duration
	own   netip.Addr     // the advertised address
	joins sync.WaitGroup // in that family
	ended chan struct{}  // closed when all of them have ended
}

// newFamilies leaves the other family at least half the time until the deadline.
func newFamilies(ctx context.Context, own netip.Addr) *families {
	f := &families{lead: headStart, own: own, ended: make(chan struct{})}
	if deadline, ok := ctx.Deadline(); ok {
		f.lead = min(f.lead, time.Until(deadline)/2)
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
		select {
		case <-f.ended:
		case <-time.After(f.lead):
		}
		join()
	}
}

// awaitOwn waits for the joins in the node's own family, and then starts the
// others. It is called after the last call of inTurn.
func (f *families) awaitOwn() {
	f.joins.Wait()
	close(f.ended)
}
