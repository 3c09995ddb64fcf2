package handover

import (
	"slices"

	"github.com/memberlist/memberlist/internal/cluster/entries"
	"github.com/memberlist/memberlist/internal/cluster/format"
	"github.com/memberlist/memberlist/internal/cluster/majority"
)

// quorum says who must confirm this member's changes. Each has its own goals, so
// a weaker one never satisfies a stronger one.
type quorum struct {
	voters      []string // may include this member; none: any member counts
	receivers   []string // the other voters, or anyMember
	need        int      // how many of the receivers
	unconfirmed []*goal  // those that may need a handover

	announced map[string]format.Announcement // the latest one of each other voter, which may be gone
	others    *quorum                        // see withoutSelf; nil until it is needed
}

// AddVoters begins to keep the announcements of some voters. Otherwise one that
// closes before the first ConfirmBy is forgotten, and seems cut off.
func (t *Tracker) AddVoters(voters []string) { t.quorumOf(voters) }

// quorumOf returns the quorum of some voters, or nil if they need no other
// member. A node has one for each list of voters of its shards.
func (t *Tracker) quorumOf(voters []string) *quorum {
	if i := slices.IndexFunc(t.quorums, func(q *quorum) bool { return slices.Equal(q.voters, voters) }); i >= 0 {
		return t.quorums[i]
	}
	q := &quorum{voters: voters, receivers: slices.Clone(voters), need: majority.Voters(voters).Needed()}
	if i := slices.Index(voters, t.Self); i >= 0 {
		q.receivers = slices.Delete(q.receivers, i, i+1)
		q.need--
	}
	if len(q.receivers) == 0 {
		return nil
	}
	q.announced = make(map[string]format.Announcement)
	for _, name := range q.receivers {
		t.noteVoter(q, name)
	}
	t.quorums = append(t.quorums, q)
	for _, sp := range t.spaces {
		q.track(sp)
	}
	return q
}

// withoutSelf returns the quorum in which a further receiver takes the place of this
// member's vote in q.
func (t *Tracker) withoutSelf(q *quorum) *quorum {
	if q.others == nil {
		q.others = &quorum{voters: q.voters, receivers: q.receivers, need: q.need + 1, announced: q.announced}
		t.quorums = append(t.quorums, q.others) // after q, which quorumOf must find
		for _, sp := range t.spaces {
			q.others.track(sp)
		}
	}
	return q.others
}

// track gives a space its goal for the quorum. Voters confirm only maps.
func (q *quorum) track(sp *Space) {
	if len(q.voters) == 0 || sp.local.Kind == entries.KindMap {
		sp.own = append(sp.own, newGoal(sp, q, q.receivers...))
		sp.list()
	}
}

// list brings the goals of a space up to date with its log, and adds those with
// unconfirmed changes to the lists of their quorums.
func (sp *Space) list() {
	for _, g := range sp.own {
		g.latest = sp.log.latest
		if !g.isListed && g.confirmed < g.latest {
			g.isListed = true
			g.quorum.unconfirmed = append(g.quorum.unconfirmed, g)
		}
	}
}

// unconfirmed returns the goals of a quorum that need a handover. The others
// leave its list until their space or the members change, so the cost of a
// ticket does not grow with their number.
func (t *Tracker) unconfirmed(q *quorum) []*goal {
	if t.recheck {
		t.recheck = false
		for _, sp := range t.spaces {
			for _, g := range sp.own {
				if g.tickets == 0 { // a ticket that is over must not wait again
					g.waived = 0
				}
			}
			sp.list()
		}
	}
	q.unconfirmed = slices.DeleteFunc(q.unconfirmed, func(g *goal) bool {
		g.isListed = t.needsHandover(g)
		return !g.isListed
	})
	return q.unconfirmed
}

// needsHandover reports whether a new ticket must stand for a goal.
func (t *Tracker) needsHandover(g *goal) bool {
	switch {
	case g.confirmed >= g.latest:
		return false
	case g.hasVoters():
		return g.waived < g.latest && t.needsVoters(g)
	case g.waived < g.latest || t.IsVisitor:
		return true
	case g.space.IsLate() && t.Roster.Replicas() > 0:
		return true
	}
	id := g.space.local.ID
	return t.Roster.AnyMayHave(id) || len(t.Unreached(g.space)) > 0 || t.HasUnmetHolders != nil && t.HasUnmetHolders(id)
}

// needsVoters returns false if so many voters have said that they close, or do not
// open the map of a goal, that the rest is no majority. Absence alone exempts no
// voter, so a partition never weakens the rule.
func (t *Tracker) needsVoters(g *goal) bool {
	remaining := 0
	for _, name := range g.quorum.receivers {
		if t.mayVote(g, name) {
			remaining++
		}
	}
	return remaining >= g.quorum.need
}

// mayVote reports whether a voter may be able to confirm the changes of a goal. It
// need not have opened a late map, because it is asked to keep that.
func (t *Tracker) mayVote(g *goal, name string) bool {
	a, isKnown := g.quorum.announced[name]
	switch p := t.Roster.Alive[name]; {
	case !isKnown:
		return true
	case a.Closing || slices.Contains(g.without, name):
		return false
	case !g.space.IsLate():
		return a.Lists(g.space.local.ID)
	case p.Shares():
		return g.mayKeep(p)
	}
	return a.Lists(g.space.local.ID) || a.TakesMaps()
}

// noteVoter keeps the announcement of a member if it is a voter.
func (t *Tracker) noteVoter(q *quorum, name string) {
	if !slices.Contains(q.receivers, name) {
		return
	}
	if p := t.Roster.Alive[name]; p.Shares() {
		q.announced[name] = p.Announcement
	} else if d := t.Departures.ByName[name]; d != nil {
		q.announced[name] = d.Announcement
	}
}
