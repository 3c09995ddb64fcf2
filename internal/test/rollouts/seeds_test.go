package rollouts

// This file says which seeds a process gets.

import (
	"context"
	"fmt"
	"slices"

	"github.com/memberlist/memberlist/discover"
)

// firstHostOf returns a slot's host in the first deploy.
func firstHostOf(slot int) string { return fmt.Sprint("host", slot) }

// otherSlots returns the slots of the members that keep no state.
func (c company) otherSlots() []int { return span(-c.others, 0) }

// span returns the numbers from first to just before end.
func span(first, end int) (all []int) {
	for i := first; i < end; i++ {
		all = append(all, i)
	}
	return all
}

// isSeed reports whether the first process in a slot may be a seed of others.
func (p plan) isSeed(slot int) bool {
	switch {
	case slot < 0:
		return p.areSeeds
	case p.seeds == twoHosts:
		return slot < 2
	case p.seeds == firstHost:
		return slot == 0
	}
	return true
}

// fixedSeeds returns the hosts that a slot's next process gets as seeds.
func (p plan) fixedSeeds(slot int, running []*process) (hosts []string) {
	switch {
	case p.seeds == fromAPI, p.seeds == fromDNS, p.seeds == firstHost && slot == 0:
	case p.seeds == atStart:
		for _, other := range running {
			hosts = append(hosts, other.host)
		}
	default:
		for _, seed := range span(-p.others, p.size) {
			if p.isSeed(seed) {
				hosts = append(hosts, firstHostOf(seed))
			}
		}
	}
	return hosts
}

// source returns the seeds of a process as its program has them.
func (f *fleet) source(p *process) discover.Source {
	switch f.plan.seeds {
	case fromAPI:
		return func(ctx context.Context) ([]string, error) {
			addrs, err := f.registry.ask(ctx)
			all := addrs
			if earlier := p.fromAPI.Load(); earlier != nil {
				all = slices.Concat(*earlier, addrs)
			}
			p.fromAPI.Store(&all)
			return addrs, err
		}
	case fromDNS:
		return discover.Static(serviceName)
	}
	var seeds []string
	for _, host := range p.seeds {
		seeds = append(seeds, f.dns.seed(host))
	}
	for i := range f.plan.spares {
		seeds = append(seeds, f.hosts.addr(fmt.Sprint("spare", i)))
	}
	return discover.Static(seeds...)
}
