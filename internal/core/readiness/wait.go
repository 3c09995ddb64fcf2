package readiness

// This file has the wait that precedes each founding by a strict or cautious node.
// Seeds that restart together are all new, as in a first start. They differ only in
// that the running members find them, which takes less than FirstAfter: package join
// retries seeds that are gone, and package swim probes those that still seem alive.

import (
	"errors"
	"fmt"
	"slices"
	"time"
)

var errYoung = errors.New("this node gives running members time to find it before it starts a cluster")

// IsYoung reports whether the node only waits to be found. Reason then names the way out.
func (v Verdict) IsYoung() bool { return errors.Is(v.Reason, errYoung) }

// youngReason returns why running members may not have found the node yet, or nil.
func (m *Machine) youngReason() error {
	wait := FirstAfter
	if timeout := m.attempts.timeout; timeout > 0 && !m.isStrict {
		wait = min(wait, timeout)
	}
	switch {
	case !m.clock.isBefore(m.endOfWait(wait)) && !slices.ContainsFunc(m.survey.peers, (*peer).mayStillAck):
		return nil
	case m.isStrict:
		return fmt.Errorf("%w: that takes %v", errYoung, wait)
	}
	return fmt.Errorf("%w: wait %v, or set Config.MayStartEmpty if the state refills itself", errYoung, wait)
}

// Mistaken records that a ping for another node has arrived at this node's address.
func (m *Machine) Mistaken(now time.Time) { m.mistakenAt = now }

// endOfWait returns when running members have had their time. While they still ping a
// predecessor with another name, they take their seed for alive, and do not retry it.
// They need less than half of the wait after their last ping. Such pings may also come
// from another cluster, so they prolong the wait only up to FirstInDoubt.
func (m *Machine) endOfWait(wait time.Duration) time.Time {
	since := m.findableSince()
	return latest(since.Add(wait), earliest(m.mistakenAt.Add(wait/2), since.Add(FirstInDoubt)))
}

// mayStillAck reports whether a seed has only just begun to refuse connections. A
// sidecar's refusal arrives before the ack of the process behind it.
func (p *peer) mayStillAck() bool { return p.isPinged() && p.unacked <= 1 }

// findableSince returns since when running members can find the node. They look only
// at the seeds, so another node becomes findable by joining one, however old it is.
func (m *Machine) findableSince() time.Time {
	switch {
	case len(m.survey.seeds) == 0:
		return m.facts.Since
	case m.facts.Others > 0 && !m.survey.isOwnSeed():
		return latest(earliest(m.verdict.Met, m.clock.now), earliest(m.connected, m.clock.now))
	}
	return earliest(m.connected, m.clock.now)
}

// noteConnected records the first sign that discovery and the network work: the node
// has a member, or all seeds have answered. What has kept it from its seeds before may
// have kept the running members from it, too. For a node that needs a running seed, the
// sign counts only while one runs.
func (m *Machine) noteConnected() {
	mayRun := func(p *peer) bool { return p.isRunningSeed() || p.isSeed && p.isMember }
	if m.needsRunningSeed() && !slices.ContainsFunc(m.survey.peers, mayRun) {
		m.connected = time.Time{}
		return
	}
	if !m.connected.IsZero() || len(m.survey.seeds) == 0 {
		return
	}
	if err := m.seedsReason(); m.facts.Others > 0 || err == nil || err == errPinging {
		m.connected = m.clock.now
	}
}

// isOwnSeed reports whether a seed leads to this node.
func (s *survey) isOwnSeed() bool {
	return slices.ContainsFunc(s.peers, func(p *peer) bool { return p.isSeed && p.holding() == Self })
}
