package history

// This file says which splits are no errors. Without a label, this library
// merges two groups of processes only on evidence that they belong together,
// because the address of a former member may have gone to another cluster. The
// rule is in docs/protocol.md. It is stated here once more, from what the
// processes have listed, so that a fault of the library cannot excuse itself.

import "slices"

// A view is what a running process lists and remembers.
type view struct {
	*Process
	listed     []*Process // the latest processes with the listed names and addresses
	remembered []*Process // the same for all that it has ever listed, except those that have left
	failed     int        // number of remembered ones that it does not list
	peak       int        // the most members that it has listed
	joins      bool       // it joins whoever runs at its contacts, by the request of its user
}

// A group is a set of running processes that are connected by their lists.
type group []*view

// groupsOf returns the group of each process.
func groupsOf(views []*view) map[*Process]*group {
	groups := make(map[*Process]*group)
	for _, v := range views {
		groups[v.Process] = &group{v}
	}
	for _, v := range views {
		for _, p := range v.listed {
			if ours, theirs := groups[v.Process], groups[p]; theirs != nil && theirs != ours {
				*ours = append(*ours, *theirs...)
				for _, moved := range *theirs {
					groups[moved.Process] = ours
				}
			}
		}
	}
	return groups
}

// staysApart reports whether the rule for clusters without a label keeps two
// groups apart.
func staysApart(a, b *group) bool { return a != b && !a.claims(*b) && !b.claims(*a) }

// claims reports whether a process of g has evidence that other belongs to it.
func (g group) claims(other group) bool {
	for _, v := range g {
		known := v.remembers(other)
		switch {
		case len(known) > 1: // one besides the member to which it reconnects
			return true
		case len(known) == 1 && (len(other) == 1 || len(known[0].remembers(g)) > 0):
			return true
		case v.hasContactIn(other) && v.joins:
			return true
		case v.hasContactIn(other) && v.hasLostHalf() && (len(other) == 1 || len(known) > 0 || v.knowsNameAtContact(other)):
			return true
		}
	}
	return false
}

// remembers returns the processes of g whose names and addresses v remembers.
func (v *view) remembers(g group) group {
	return slices.DeleteFunc(slices.Clone(g), func(o *view) bool { return !slices.Contains(v.remembered, o.Process) })
}

// hasContactIn reports whether a process of g runs at a contact of v.
func (v *view) hasContactIn(g group) bool {
	return slices.ContainsFunc(g, func(o *view) bool { return slices.Contains(v.Contacts, o.Host) })
}

// knowsNameAtContact reports whether a process of g runs at a contact of v, and has
// a name that v remembers.
func (v *view) knowsNameAtContact(g group) bool {
	return slices.ContainsFunc(g, func(o *view) bool {
		return slices.Contains(v.Contacts, o.Host) && slices.ContainsFunc(v.remembered, func(p *Process) bool { return p.Name == o.Name })
	})
}

// hasLostHalf reports whether half of the members have failed, and were not
// replaced.
func (v *view) hasLostHalf() bool { return min(v.failed, v.peak-len(v.listed)) >= len(v.listed) }
