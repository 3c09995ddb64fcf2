package readiness

// This file decides when a node asks whom. It asks each peer once, and then a few in
// each round. Old answers do no harm, because of confirmation.go.

import (
	"cmp"
	"slices"
	"time"
)

const (
	// maxAsking is the number of open questions. One that takes longer than
	// slotTime does not count, so silent addresses do not hold up the others.
	maxAsking = 16
	slotTime  = time.Second

	// The pause between two rounds is a quarter of the time that the survey has
	// taken, within these limits.
	minAskPause = 10 * time.Millisecond
	maxAskPause = time.Second
	// After slowAfter, which is more than a healthy start takes, the node may be
	// waiting for an operator. It then asks two peers in each slowAskPause.
	slowAfter    = 30 * time.Second
	slowAskPause = 2 * time.Second

	// answerLife is how long a peer that has ruled out the state is not asked again.
	answerLife = time.Second
)

// A round is the questions that may be repeated until the next one begins. Their
// number does not depend on the size of the cluster.
type round struct {
	begun, ends time.Time
	likely      int // to peers for which survey.isLikely is true
	others      int
}

// newRound returns a round that begins now, in a survey of the given age.
func newRound(now time.Time, age time.Duration) round {
	if age >= slowAfter {
		return round{begun: now, ends: now.Add(slowAskPause), likely: 1, others: 1}
	}
	return round{begun: now, ends: now.Add(min(minAskPause+age/4, maxAskPause)), likely: maxAsking, others: 2}
}

// ask asks the peers that are due, those first that have waited longest.
func (s *survey) ask(c *clock, out *Output) {
	idle := s.where(func(p *peer) bool { return !p.isAsked && s.mayContact(p) && p.holding() != Self })
	if len(idle) == 0 {
		return
	}
	s.begun = earliest(s.begun, c.now)
	if !c.isBefore(s.round.ends) {
		s.round = newRound(c.now, c.now.Sub(s.begun))
		c.wakeAt(s.round.ends)
	}
	slices.SortStableFunc(idle, func(a, b *peer) int { return cmp.Or(a.askedAt.Compare(b.askedAt), s.rank(a)-s.rank(b)) })
	open := len(s.where(func(p *peer) bool { return p.isAsked && c.isBefore(p.askedAt.Add(slotTime)) }))
	for _, p := range idle {
		if open < s.width(p) && (!p.hasAnswer || s.isStale(p) || s.takeTurn(p)) {
			open++
			p.isAsked, p.askedAt, p.askedIn = true, c.now, s.confirmation
			out.Ask = append(out.Ask, Question{p.Peer, s.takeJoin(p)})
		}
	}
}

// rank orders the peers that have waited equally long. A member probably answers.
// A load from the other address family would change the advertised address.
func (s *survey) rank(p *peer) int {
	switch {
	case p.isMember:
		return 0
	case p.Addr.Addr().Is4() == s.self.Addr().Is4():
		return 1
	}
	return 2
}

// width returns the number of open questions up to which a peer is asked.
// hashicorp/memberlist sends its whole state in each answer, so unknown peers are
// asked one by one until a node has shown that it answers briefly.
func (s *survey) width(p *peer) int {
	if !s.isBrief && p.holding() == Silent {
		return 1
	}
	return maxAsking
}

// takeTurn reports whether the round has room to ask a peer again, and uses it.
func (s *survey) takeTurn(p *peer) bool {
	r := &s.round
	if !p.askedAt.Before(r.begun) || p.rulesOutState() && r.begun.Sub(p.askedAt) < answerLife {
		return false
	}
	room := &r.others
	if s.isLikely(p) {
		room = &r.likely
	}
	if *room == 0 {
		return false
	}
	*room--
	return true
}

// isLikely reports whether the peer's next answer may well end the wait: the node
// awaits it, or it may found the cluster. A member that has come late may be the
// operator's cure.
func (s *survey) isLikely(p *peer) bool {
	if p.holding() != Lacks {
		return p.isMember || p.isAwaitedSeed() || p.onlyAcks()
	}
	hasComeLate := p.listedAt.Sub(s.begun) >= StuckAfter && s.round.begun.Sub(p.listedAt) < StuckAfter
	return hasComeLate || p.isNeeded && s.onlyWaits
}
