package join

// This file gives one address family a head start. A lone node advertises the local
// address of its first connection, so IPv4 and IPv6 must not race for that.

import (
	"net/netip"
	"sync"
	"time"
)

// headStart is the delay that RFC 8305, section 5, recommends.
const headStart = 250 * time.Millisecond

// families orders the joins of one attempt.
type families struct {
	own   netip.Addr     // its family is first; zero if neither is
	joins sync.WaitGroup // in that family
	ended chan struct{}  // closed when all of them have ended
}

func newFamilies(s *Status) *families {
	f := &families{ended: make(chan struct{})}
	if s.Living <= 1 {
		f.own = s.Self.Addr()
	}
	return f
}

// inTurn returns a function that calls join when it is the turn of addr. The caller
// must run it.
func (f *families) inTurn(addr netip.AddrPort, join func()) func() {
	if !f.own.IsValid() || addr.Addr().Is4() == f.own.Is4() {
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
