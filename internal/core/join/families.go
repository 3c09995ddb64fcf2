package join

// This file gives the node's own address family a head start. A lone node advertises
// the local address of its first connection, whichever side has opened it. So IPv4
// and IPv6 must not race for that.

import (
	"net/netip"
	"sync"
	"time"
)

// headStart is the delay that RFC 8305, section 5, recommends.
const headStart = 250 * time.Millisecond

// families orders the joins of one attempt.
type families struct {
	own   netip.Addr     // the advertised address
	joins sync.WaitGroup // in that family
	ended chan struct{}  // closed when all of them have ended
}

func newFamilies(own netip.Addr) *families { return &families{own: own, ended: make(chan struct{})} }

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
		case <-time.After(headStart):
		}
		join()
	}
}

// endHeadStart waits for the joins in the node's own family, and then starts the
// others. It is called after the last call of inTurn.
func (f *families) endHeadStart() {
	f.joins.Wait()
	close(f.ended)
}
