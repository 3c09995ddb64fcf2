package shards

import (
	"slices"

	"github.com/memberlist/memberlist/internal/cluster/majority"
)

// Leases exclude each other only if their majorities share a voter. That holds for two
// lists of which one has a further voter, so the voters can change in steps. A member
// whose list has a separate majority from that of another participant assigns no shards.
// Most voters of both lists must be members for that. So a list with mostly misspelled
// names stops only the member that has it.
//
// A partition must not end the conflict. So a participant that is gone without a drain
// still counts, until its name returns with other voters, or it is removed.

// Conflict is a participant whose voters can have a majority beside this member's.
type Conflict struct {
	Member string
	Voters []string
}

// updateConflicts is called when the members have changed. gone are those that this
// member no longer lists.
func (m *Machine) updateConflicts(gone view) {
	m.conflicts = slices.DeleteFunc(m.conflicts, func(c Conflict) bool {
		if p := m.members.find(c.Member); p != nil {
			return !slices.Equal(p.Voters, c.Voters)
		}
		p := gone.find(c.Member)
		return p != nil && !p.Willing
	})
	for _, p := range m.participants {
		isKnown := slices.ContainsFunc(m.conflicts, func(c Conflict) bool { return c.Member == p.Name })
		if !isKnown && m.members.canSplit(m.opts.Voters, p.Voters) {
			m.conflicts = append(m.conflicts, Conflict{p.Name, p.Voters})
		}
	}
}

// canSplit reports whether the view has a majority of each of two lists of voters, and
// such majorities need not share a voter. A member without voters promises nothing, so
// it contradicts nobody.
func (v view) canSplit(a, b majority.Voters) bool {
	isListed := func(name string) bool { return v.find(name) != nil }
	return !slices.Equal(a, b) && !a.Overlaps(b) && a.Most(isListed) && b.Most(isListed)
}

// Conflicts returns the members that keep this one from assigning shards. The slice is
// valid until the next input.
func (m *Machine) Conflicts() []Conflict { return m.conflicts }

// Remove records that a member which is not listed is gone for good, and reports whether
// it was in conflict. That takes effect with the next call of SetMembers.
func (m *Machine) Remove(name string) (wasInConflict bool) {
	before := len(m.conflicts)
	m.conflicts = slices.DeleteFunc(m.conflicts, func(c Conflict) bool { return c.Member == name && m.members.find(name) == nil })
	return len(m.conflicts) < before
}
