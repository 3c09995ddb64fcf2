package join

// This file asks the system resolver, and tells a missing name from a failure.

import (
	"context"
	"net"
	"net/netip"
)

// LookUp calls ask with the system resolver.
//
// Go's resolver reports only the result for the name as it was given. So it says "no
// such host" even if the server has failed for the domain that completes a short name.
// LookUp then asks again with StrictErrors, which reports that failure. The first
// call must go without it, because a later domain of the search list may have the name.
func LookUp[T any](ask func(*net.Resolver) (T, error)) (T, error) {
	system := net.DefaultResolver
	found, err := ask(system)
	if !isNotFound(err) {
		return found, err
	}
	return ask(&net.Resolver{PreferGo: system.PreferGo, Dial: system.Dial, StrictErrors: true})
}

// LookUpIP is LookUp for the addresses of a host. It implements Resolver.System.
func LookUpIP(ctx context.Context, network, host string) ([]netip.Addr, error) {
	return LookUp(func(r *net.Resolver) ([]netip.Addr, error) { return r.LookupNetIP(ctx, network, host) })
}
