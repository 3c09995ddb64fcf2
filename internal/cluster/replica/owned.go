package replica

// This file chooses the way of a change in a map whose keys have owners. Only an owner
// reads a key, and it fetches what it lacks before it starts. So other replicas need no
// change at once, and the voters get each in the push that confirms it.

import (
	"slices"

	"github.com/memberlist/memberlist/internal/cluster/entries"
	"github.com/memberlist/memberlist/internal/cluster/peers"
	"github.com/memberlist/memberlist/internal/cluster/spread"
)

// SetOwned says that only the owner of a key reads and writes it, and that it has each
// change confirmed by the voters, if there are any. The caller must not modify voters.
func (sp *Space) SetOwned(voters []string) { sp.HasOwners, sp.voters = true, voters }

// spreadOwned is spread for a map with owners. A push brings a large entry only to a
// majority. Nobody waits for the tree, so the changes share its messages.
func (m *Member) spreadOwned(sp *Space, e *entries.Entry) {
	getsNoPush := func(p *peers.Peer) bool { return p.MayHave(sp.ID) && !slices.Contains(sp.voters, p.Name) }
	item := spread.Item{Space: sp.Ref, Entry: e}
	if m.hasAudience(sp) && item.Length() > m.MaxBroadcast || slices.ContainsFunc(m.roster.Sharing, getsNoPush) {
		sp.Burst.Extend(m.now)
		m.burst.AddLazily(m.now, item)
	}
}
