package join

import (
	"net/netip"
	"sync"
	"time"
)

// rejoinAfter is how long a forwarder is not joined again. Behind a load
// balancer, another cluster may answer next time. That is rare, and a join is a
// whole push/pull.
const rejoinAfter = time.Hour

// forwarders are addresses at which a node was joined, but that no member
// advertises, such as that of a gateway or a load balancer.
type forwarders struct {
	joinedAt sync.Map // a time.Time for each netip.AddrPort
}

func (f *forwarders) add(addr netip.AddrPort) { f.joinedAt.Store(addr, time.Now()) }

func (f *forwarders) remove(addr netip.AddrPort) { f.joinedAt.Delete(addr) }

func (f *forwarders) has(addr netip.AddrPort) bool {
	at, ok := f.joinedAt.Load(addr)
	return ok && time.Since(at.(time.Time)) < rejoinAfter
}

// forgetForwarders forgets all forwarders, also those that attempts in progress
// will add.
func (j *Joiner) forgetForwarders() { j.forwarders.Store(new(forwarders)) }
