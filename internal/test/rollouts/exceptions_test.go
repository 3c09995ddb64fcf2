package rollouts

// This file has the exceptions of the guarantee that a rolling deploy keeps the
// state. docs/guarantees.md must name each.

import "slices"

// An exception is a reason why a history may break a promise.
type exception string

const (
	none exception = ""

	// In these, the start of a process looks like a first deploy, so it starts an
	// empty cluster.
	noSeeds   exception = "a process has no seeds, and no member finds it"
	seedsGone exception = "no seed has the data, and no member finds the process"
	seedsMeet exception = "all seeds restart together, and meet each other first"

	// With StrictBootstrap, a process whose seeds have gone stops the rollout. No
	// write may be lost.
	stopped exception = "the rollout has stopped, because no seed has the data"
)

// excuseMissing returns why a ready process may lack writes, which the holders
// have.
func excuseMissing(plan plan, p *process, missing writeSet, holders []*process) exception {
	switch {
	case !missing.has(bulk), plan.strict, len(holders) == 0, leadsTo(plan, p, holders):
		return none
	case slices.Contains(p.seeds, p.addr) && p.list.Load().NumMembers() > 1:
		return seedsMeet
	case isSought(plan, p, holders):
		return none
	case len(p.seeds) == 0:
		return noSeeds
	}
	return seedsGone
}

// excuseHang returns why a process may never get the holders' data.
func excuseHang(plan plan, p *process, holders []*process) exception {
	if plan.strict && len(holders) > 0 && !leadsTo(plan, p, holders) && !isSought(plan, p, holders) {
		return stopped
	}
	return none
}

// leadsTo reports whether a holder is among the seeds or the members of p.
func leadsTo(plan plan, p *process, holders []*process) bool {
	if plan.seeds == fromAPI || plan.seeds == fromDNS {
		return true // sooner or later
	}
	known := slices.Clone(p.seeds)
	for _, member := range p.list.Load().Members() {
		known = append(known, member.Address())
	}
	return slices.ContainsFunc(holders, func(h *process) bool { return slices.Contains(known, h.addr) })
}

// isSought reports whether a holder contacts p while that waits alone.
func isSought(plan plan, p *process, holders []*process) bool {
	switch {
	case plan.store == clusterMap && len(p.seeds) == 0: // Start does not wait
		return false
	case p.isExpected: // the members probe it, and then begin a push/pull
		return !plan.noPushPull
	case plan.joinLoop && !plan.labeled: // Join retries lost seeds only with a label
		return false
	}
	return slices.ContainsFunc(holders, func(h *process) bool { return slices.Contains(h.seeds, p.addr) })
}
