package rollouts

import (
	"context"
	"math/rand/v2"
	"net"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// domain follows a host in its host name.
const domain = ".hosts.test"

// dns resolves the names of the hosts, and that of the registry.
type dns struct {
	plan     naming
	rand     *rand.Rand
	hosts    *hosts
	registry *registry

	existsFrom sync.Map // a time.Time for each host with a process
}

// add records that a process has started on a host.
func (d *dns) add(host string) { d.existsFrom.Store(host, time.Now().Add(upTo(d.rand, d.plan.Late))) }

func (d *dns) remove(host string) { d.existsFrom.Delete(host) }

func (d *dns) exists(host string) bool {
	from, runs := d.existsFrom.Load(host)
	return d.plan.Late == 0 || runs && !time.Now().Before(from.(time.Time))
}

// seed returns what the program's list of seeds has for a host.
func (d *dns) seed(host string) string {
	if d.plan.byName {
		return host + domain
	}
	return d.hosts.addr(host)
}

// A resolver is like net.Resolver.LookupNetIP.
type resolver = func(ctx context.Context, network, name string) ([]netip.Addr, error)

// resolverOf returns the system resolver of a host.
func (d *dns) resolverOf(own string) resolver {
	return func(_ context.Context, _, name string) ([]netip.Addr, error) {
		if d.plan.debian && name == own+domain {
			return []netip.Addr{netip.AddrFrom4([4]byte{127, 0, 1, 1})}, nil
		}
		addrs, ok := d.lookUp(name)
		switch {
		case !ok:
			return nil, &net.DNSError{Name: name, Err: "server misbehaving", IsTemporary: true}
		case len(addrs) == 0:
			return nil, &net.DNSError{Name: name, Err: "no such host", IsNotFound: true}
		}
		return d.records(addrs), nil
	}
}

// lookUp returns the addresses of the nodes behind a name. ok is false while the
// server fails.
func (d *dns) lookUp(name string) (addrs []string, ok bool) {
	if name == serviceName {
		return d.registry.lookUp()
	}
	if host := strings.TrimSuffix(name, domain); d.exists(host) {
		addrs = append(addrs, d.hosts.addr(host))
	}
	return addrs, true
}

// records returns the A and AAAA records for the addresses of nodes.
func (d *dns) records(addrs []string) (ips []netip.Addr) {
	for _, addr := range addrs {
		ip := netip.MustParseAddrPort(addr).Addr()
		if d.plan.ipv6 != "" {
			ips = append(ips, ipv6Of(ip))
		}
		if d.plan.nat {
			ip = natOf(ip)
		}
		ips = append(ips, ip)
	}
	return ips
}

// lookups counts the results of a process's lookups.
type lookups struct{ failed, resolved atomic.Int64 }

// record returns a resolver that counts the results of r. The name of the own host
// does not count as resolved, because it leads to no other member.
func (l *lookups) record(own string, r resolver) resolver {
	return func(ctx context.Context, network, name string) ([]netip.Addr, error) {
		addrs, err := r(ctx, network, name)
		if err != nil {
			l.failed.Add(1)
		} else if name != own+domain {
			l.resolved.Add(1)
		}
		return addrs, err
	}
}

func (l *lookups) haveAllFailed() bool { return l.failed.Load() > 0 && l.resolved.Load() == 0 }
