package join

// This file resolves addresses of the form "[name/]host[:port]" to IP
// addresses and ports. The system resolver resolves host names. It may return
// only some of the addresses of a host, so they are also looked up over TCP.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"path"
	"slices"
	"time"

	"github.com/memberlist/memberlist/internal/util/address"
)

const (
	// tcpTimeout is the timeout for one name server. It is short, because many
	// networks drop TCP packets to port 53.
	tcpTimeout = time.Second

	// systemConfig is the configuration file of the system resolver.
	systemConfig = "/etc/resolv.conf"
)

// Resolver resolves host names. Its fields must not be changed while it is in
// use. Its methods are safe for concurrent use.
type Resolver struct {
	// Config is the path of a resolv.conf. If it is systemConfig, names are
	// also looked up over TCP, because responses over UDP may be truncated. If
	// it is another file, its servers and its search list are used for that,
	// and also for names that the system does not know. If it is empty, only the
	// system resolver is used.
	Config string

	// Port is the port of addresses that have none.
	Port uint16

	// System is the system resolver, with the signature of
	// net.Resolver.LookupNetIP.
	System func(ctx context.Context, network, host string) ([]netip.Addr, error)

	Log *slog.Logger

	// Tests set these, so that no result depends on real time.
	timeout time.Duration // replaces tcpTimeout
	ask     askFunc       // replaces lookUpTCP
}

// askFunc asks one server for the addresses of a name.
type askFunc func(ctx context.Context, server, name string) ([]netip.Addr, error)

func (r *Resolver) serverTimeout() time.Duration { return cmp.Or(r.timeout, tcpTimeout) }

// ResolveError is returned for a host name whose addresses were not found.
type ResolveError struct {
	Host string
	Err  error
}

// Error implements error.
func (e *ResolveError) Error() string { return fmt.Sprintf("resolve %s: %v", e.Host, e.Err) }

// Unwrap returns the cause.
func (e *ResolveError) Unwrap() error { return e.Err }

// Resolve resolves a text of the form "[name/]host[:port]". It returns the
// expected node name, if any, and at least one address. The error is an
// *AddressError if the text has another form, and otherwise a *ResolveError.
func (r *Resolver) Resolve(ctx context.Context, text string) (name string, addrs []netip.AddrPort, err error) {
	t, err := ParseTarget(text, r.Port)
	if err != nil {
		return "", nil, err
	}
	found, err := r.lookUp(ctx, t.Host)
	if err != nil {
		return "", nil, &ResolveError{Host: t.Host, Err: err}
	}
	addrs = make([]netip.AddrPort, 0, len(found))
	for _, addr := range found {
		addrs = append(addrs, netip.AddrPortFrom(addr, t.Port))
	}
	return t.Name, addrs, nil
}

// lookUp returns the addresses of a host. The system resolver is used first,
// because only it knows the search list, the hosts file and other sources. In
// public DNS, the same name may belong to another host.
func (r *Resolver) lookUp(ctx context.Context, host string) ([]netip.Addr, error) {
	if addr, err := address.ParseIP(host); err == nil {
		return []netip.Addr{addr}, nil
	}
	found, err := r.System(ctx, "ip", host)
	addrs := usable(found)
	switch {
	case len(addrs) > 0:
		return r.complete(ctx, host, addrs), nil
	case err == nil:
		return nil, errors.New("no address found")
	case r.Config == "" || r.isFinal(err) || ctx.Err() != nil:
		return nil, err
	}
	addrs, tcpErr := r.overTCP(ctx, host)
	if len(addrs) > 0 {
		return addrs, nil
	}
	return nil, errors.Join(err, tcpErr)
}

// isFinal reports whether an error of the system resolver means that a name
// does not exist. It returns false if Config is not systemConfig, because the
// name servers in Config may know the name.
func (r *Resolver) isFinal(err error) bool {
	return path.Clean(r.Config) == systemConfig && isNotFound(err)
}

// isNotFound reports whether an error means that a name does not exist.
func isNotFound(err error) bool {
	var failed *net.DNSError
	return errors.As(err, &failed) && failed.IsNotFound
}

// complete adds missing addresses to addrs, the result of the system resolver.
// Some DNS servers truncate responses over UDP without marking them as truncated,
// such as Consul ("DNS Interface", section "UDP Based DNS Queries"). complete
// therefore also looks the host up over TCP. If the result has no address in
// common with addrs, it is for another host, and complete ignores it.
func (r *Resolver) complete(ctx context.Context, host string, addrs []netip.Addr) []netip.Addr {
	if r.Config == "" {
		return addrs
	}
	timeout := r.serverTimeout()
	if end, ok := ctx.Deadline(); ok {
		timeout = min(timeout, time.Until(end)/2)
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	all, err := r.overTCP(ctx, host)
	if err != nil {
		r.Log.Debug("DNS over TCP failed, some addresses may be missing", "host", host, "error", err)
	}
	if !slices.ContainsFunc(all, func(a netip.Addr) bool { return slices.Contains(addrs, a) }) {
		return addrs
	}
	return usable(append(addrs, all...))
}

// overTCP looks a host up over TCP: as the system does it, or with the servers
// and the search list in Config.
func (r *Resolver) overTCP(ctx context.Context, host string) ([]netip.Addr, error) {
	ask := r.ask
	if ask == nil {
		ask = r.lookUpTCP
	}
	if path.Clean(r.Config) == systemConfig {
		return ask(ctx, "", host)
	}
	config, err := readConfig(r.Config)
	if err != nil {
		return nil, fmt.Errorf("DNS configuration: %w", err)
	}
	return config.lookUp(ctx, host, r.serverTimeout(), ask)
}

// lookUp looks a host up like package net: it tries the host name with each
// domain of the search list and without one, until a name has an address. It
// asks the next server if one does not answer, refuses the question or has
// failed. A server without an answer within timeout is not asked again.
func (s nameServers) lookUp(ctx context.Context, host string, timeout time.Duration, ask askFunc) ([]netip.Addr, error) {
	var errs []error
	servers := slices.Clone(s.addrs)
	for _, name := range s.expand(host) {
		for _, server := range slices.Clone(servers) {
			one, cancel := context.WithTimeout(ctx, timeout)
			addrs, err := ask(one, server, name)
			silent := one.Err() != nil
			cancel()
			if len(addrs) > 0 {
				return addrs, nil
			}
			if ctx.Err() != nil {
				return nil, ctx.Err()
			}
			if silent {
				servers = slices.DeleteFunc(servers, func(s string) bool { return s == server })
			}
			if isNotFound(err) { // the other servers have the same names
				break
			}
			errs = append(errs, err)
		}
	}
	return nil, errors.Join(errs...)
}

// lookUpTCP returns the addresses of a host. It uses the resolver of package net,
// but over TCP. If server, "ip:port", is not empty, it is used instead of the name
// servers of the system, and asked over UDP if it does not accept connections.
func (r *Resolver) lookUpTCP(ctx context.Context, server, host string) ([]netip.Addr, error) {
	// LookupNetIP returns when ctx is done, but its queries continue for some
	// seconds. They end earlier if their connections are closed.
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	dialer := net.Dialer{Timeout: r.serverTimeout() / 2}
	resolver := net.Resolver{
		PreferGo: true, // only the resolver of Go calls Dial (net.Resolver)
		Dial: func(_ context.Context, network, systemServer string) (net.Conn, error) {
			conn, err := dialer.DialContext(ctx, "tcp", cmp.Or(server, systemServer))
			if err != nil && server != "" {
				conn, err = dialer.DialContext(ctx, network, server)
			}
			if err == nil {
				context.AfterFunc(ctx, func() { _ = conn.Close() })
			}
			return conn, err
		},
	}
	addrs, err := resolver.LookupNetIP(ctx, "ip", host)
	var failed *net.DNSError
	if errors.As(err, &failed) && server != "" {
		failed.Server = server // package net has set a server of the system
	}
	return usable(addrs), err
}

// withoutLinkLocal removes the link-local IPv6 addresses of a host name, if it has a
// routable one, and this node advertises one as self. systemd-resolved adds one for
// each interface to a host's own name, and a lookup does not say on which link they
// are. They would count as further hosts that never answer.
func withoutLinkLocal(addrs []netip.AddrPort, self netip.Addr) []netip.AddrPort {
	isRoutable := func(a netip.AddrPort) bool { return a.Addr().IsGlobalUnicast() }
	if !self.IsGlobalUnicast() || !slices.ContainsFunc(addrs, isRoutable) {
		return addrs
	}
	return slices.DeleteFunc(addrs, func(a netip.AddrPort) bool { return a.Addr().Is6() && a.Addr().IsLinkLocalUnicast() })
}

// broadcast is the limited broadcast address (RFC 919), which means all hosts
// of the local network.
var broadcast = netip.AddrFrom4([4]byte{255, 255, 255, 255})

// usable returns the addresses that a node can have, without duplicates, and
// with IPv4 addresses in their 4-byte form.
func usable(found []netip.Addr) []netip.Addr {
	addrs, seen := make([]netip.Addr, 0, len(found)), make(map[netip.Addr]bool, len(found))
	for _, addr := range found {
		addr = address.CanonicalIP(addr)
		if !addr.IsValid() || addr.IsUnspecified() || addr.IsMulticast() || addr == broadcast || seen[addr] {
			continue
		}
		seen[addr] = true
		addrs = append(addrs, addr)
	}
	return addrs
}
