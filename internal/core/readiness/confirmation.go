package readiness

// This file asks all peers again before the node founds a cluster. One that lacked
// the state may have got it since, from a holder that is now gone.

import (
	"slices"
	"time"
)

// maxRetries is how often a question is repeated at once if it fails during a
// confirmation. Otherwise, on a network that fails some connections, a large cluster
// would never have all answers in one go.
const maxRetries = 3

// confirm begins a confirmation, unless one is in progress. It is called while the
// answers allow the node to found the cluster, and reports whether all are fresh.
func (s *survey) confirm() bool {
	if s.confirmation == 0 {
		s.confirmations++
		s.confirmation = s.confirmations
	}
	return !slices.ContainsFunc(s.peers, s.isStale)
}

// endConfirmation is called while the answers forbid that.
func (s *survey) endConfirmation() { s.confirmation = 0 }

// isStale reports whether the confirmation needs a new answer of a peer.
func (s *survey) isStale(p *peer) bool {
	return s.confirmation != 0 && p.rulesOutState() && p.answeredIn != s.confirmation
}

// takeJoin reports whether a question to a peer begins with a join. That is tried only
// once, because the join itself ends the confirmation, and may always fail.
func (s *survey) takeJoin(p *peer) bool {
	if !s.isStale(p) || !p.isNeeded || !p.answer.IsStranger || p.wasJoined {
		return false
	}
	p.wasJoined = true
	return true
}

// retries reports whether the answer of a peer is a quick failure that does not end
// the confirmation. The peer is still stale then.
func (s *survey) retries(now time.Time, p *peer, a Answer) bool {
	hasFailed := !a.Holding.isFromNode() && now.Sub(p.askedAt) < slotTime
	if hasFailed && s.isStale(p) && p.holding() == Lacks && p.retries < maxRetries {
		p.retries++
		return true
	}
	p.retries = 0
	return false
}
