package broadcast

// This file measures the application's queues for operators. It asks them when it
// is asked, so it costs writers nothing, and works while GetBroadcasts blocks.

import "slices"

const (
	// minBacklog is the length from which a queue counts in Load.Waiting. With
	// rare gossip, a few broadcasts wait for long without any overload.
	minBacklog = 100
	// maxTransmissions prevents overflows, whatever the RetransmitMult.
	maxTransmissions = 1 << 20
)

// A Queue is a TransmitLimitedQueue, as far as a node measures it.
type Queue interface {
	// Contents takes the length of the longest message that can be sent. It is
	// safe for concurrent use.
	Contents(longest int) Contents
}

// Contents describes the broadcasts in a Queue.
type Contents struct {
	Len           int
	Oversized     int // how many of them are too long to be sent
	Sent          int // the transmissions that they have had
	LongestUnsent int // as in Report
}

// waiting returns the queue's share of Load.Waiting, if each broadcast is sent so many
// times. Oversized broadcasts pile up without any overload, so they do not count.
func (c Contents) waiting(transmissions int) int64 {
	broadcasts := int64(c.Len - c.Oversized)
	if broadcasts < minBacklog {
		return 0
	}
	needed := broadcasts * int64(min(transmissions, maxTransmissions))
	return max(needed-int64(c.Sent), broadcasts)
}

// Load sums up the queues that the application's GetBroadcasts calls.
type Load struct {
	Broadcasts int
	Waiting    int64 // transmissions that long queues still need
	Sent       int64 // transmissions since the start

	// Oversized is the length of a broadcast that is never sent because it
	// exceeds Limit, or 0.
	Oversized, Limit int
}

// inventory lists the queues in use. It is guarded by port.mu.
type inventory struct {
	queues []*listing
	sent   int64 // see Load
	called bool  // a call of GetBroadcasts has ended since the latest ForgetUnused
}

// A listing is what an inventory knows of one queue.
type listing struct {
	latest   Report
	isListed bool
	isUsed   bool // it has reported since the latest ForgetUnused
}

// add records a report. A queue is listed from its second one, because some
// programs create a queue in each call.
func (v *inventory) add(l *listing, r Report) {
	if !l.isListed && l.latest.Queue != nil {
		v.queues, l.isListed = append(v.queues, l), true
	}
	l.latest, l.isUsed = r, true
	v.sent += int64(r.Returned)
}

// ForgetUnused forgets the queues that all calls of GetBroadcasts since the latest
// ForgetUnused have left out. The application may have replaced them.
func (l *Loop) ForgetUnused() {
	l.port.mu.Lock()
	defer l.port.mu.Unlock()
	v := &l.port.inventory
	if !v.called {
		return
	}
	v.called = false
	for _, q := range v.queues {
		q.isListed, q.isUsed = q.isUsed, false
	}
	v.queues = slices.DeleteFunc(v.queues, func(q *listing) bool { return !q.isListed })
}

// Load returns the current Load. A node meets its queues only when it has a member
// to send to.
func (l *Loop) Load() Load {
	reports, sent := l.port.latestReports()
	load := Load{Sent: sent}
	for _, r := range reports {
		limit := l.port.options.longestBroadcast(r.Overhead)
		c := r.Queue.Contents(max(0, limit)) // without port.mu, which the queue takes under its own lock
		load.Broadcasts += c.Len
		load.Waiting += c.waiting(r.Transmissions)
		if c.Oversized > 0 {
			load.Oversized, load.Limit = c.LongestUnsent, limit
		}
	}
	return load
}

// latestReports returns a report of each listed queue, and Load.Sent.
func (p *port) latestReports() (reports []Report, sent int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, q := range p.inventory.queues {
		reports = append(reports, q.latest)
	}
	return reports, p.inventory.sent
}
