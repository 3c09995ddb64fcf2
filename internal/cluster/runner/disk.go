package runner

// A member whose disk fails or hangs cannot confirm the writes of its shards. With voters,
// it leaves the shards to the others until the disk has recovered.
//
// But if all disks share the cause, a handoff only restarts the shards. Members notice a
// failure and its end at different times, so a member that reports no failure may still
// have one. Therefore a member yields only on evidence:
//
//	A voter has completed a write after it has learned of the failure.
//
// Voters write every few seconds even if they are idle: see shards.Record.
//
// A hang takes 10 seconds to notice, so a KV's owner does not wait for this rule: it
// asks a further voter in place of its own disk.

import "time"

// Disk is what a member announces about its disk.
type Disk uint8

// The states of a disk. Members announce these numbers.
const (
	diskUntried Disk = iota // it has not failed recently
	diskFails               // a write has failed or hung within recoveryTime
	diskWorks               // it is a voter's, and has stored data since another one has failed
)

const (
	// failingIntervals is the number of probe intervals for which a failure must last.
	// A shorter one does less harm than two handoffs.
	failingIntervals = 3
	// recoveryTime is how long a disk must work until it counts as recovered. After a
	// common failure, all members have retried their writes by then.
	recoveryTime = 8 * time.Second
)

// diskReport has the facts for one review.
type diskReport struct {
	fails    bool // the latest write has failed or hangs
	hasSaved bool // a write has succeeded since the previous review, or there is no disk
	isVoter  bool

	// These are about the other members.
	isAwaited  bool // one still takes shards although its disk fails
	isProven   bool // one announces diskWorks
	hasTaker   bool // one takes shards, and has room
	hasHealthy bool // such a member passes its checks, and its disk does not fail
}

// diskWatch decides what a member announces about its disk, and whether it yields its
// shards. The zero value is for a disk that has never failed.
type diskWatch struct {
	state      Disk
	failedAt   time.Time // of the latest review that has found a failure
	failing    int       // reviews in a row that have ended in diskFails
	wasAwaited bool      // in the previous review
	yields     bool      // only in diskFails
}

// review is called in each probe interval.
func (w *diskWatch) review(now time.Time, r diskReport) {
	if r.fails {
		w.failedAt = now
	}
	switch {
	case now.Sub(w.failedAt) < recoveryTime:
		w.state = diskFails
	case r.isVoter && r.isAwaited && (w.state == diskWorks || w.wasAwaited && r.hasSaved):
		w.state = diskWorks
	default:
		w.state = diskUntried
	}
	w.wasAwaited = r.isAwaited
	w.failing = inARow(w.failing, w.state == diskFails)
	if w.yields { // the shards would gain nothing here if the others' disks fail too
		w.yields = w.state == diskFails && r.hasTaker
	} else {
		w.yields = r.fails && w.failing >= failingIntervals && r.isProven && r.hasHealthy
	}
}

// diskReview is the state of reviewDisk. Only its goroutine uses it.
type diskReview struct {
	diskWatch
	saves uint64 // Host.Saves at the previous review
}

// reviewDisk is called in each probe interval.
func (s *Shards) reviewDisk() {
	d, before := &s.disk, s.disk
	r := s.reportOnOthers(s.host.View())
	d.saves, r.fails = s.host.Saves()
	r.hasSaved, r.isVoter = d.saves != before.saves || !s.group.opts.HasDir, s.isVoter()
	d.review(time.Now(), r)
	if d.state != before.state {
		s.changeOffer(func(o *Offer) { o.Disk = d.state })
	}
	if d.yields == before.yields {
		return
	}
	s.yields.Store(d.yields)
	s.announceRuns()
	if d.yields && s.isOffered.Load() {
		msg := s.subject().Say("other members take the shards", "other voters take the keys of a KV") + " until this node's disk has recovered"
		go s.group.opts.Log.Warn("disk of shards "+s.opts.Name, msg, s.subject().attr()) // a log may block
	}
}

// reportOnOthers returns a report with the facts about the other members.
func (s *Shards) reportOnOthers(v *View) (r diskReport) {
	for i := range v.Members {
		m := &v.Members[i]
		if m.Name == s.opts.Self {
			continue
		}
		o, isTaker := m.Offers[s.opts.Name], s.canRelieve(m)
		r.isAwaited = r.isAwaited || o.Disk == diskFails && o.Runs
		r.isProven = r.isProven || o.Disk == diskWorks
		r.hasTaker = r.hasTaker || isTaker
		r.hasHealthy = r.hasHealthy || isTaker && o.Disk != diskFails && !m.Health.Unhealthy
	}
	return r
}

// keepTombstones is called in each probe interval. A KV's voter whose disk fails would
// restart with the keys that have been deleted since.
func (s *Shards) keepTombstones() {
	if s.opts.WritesByLease {
		for _, voter := range s.FailingDisks() {
			s.host.KeepTombstones(voter)
		}
	}
}

// FailingDisks returns the voters whose disk is full, fails or hangs.
func (s *Shards) FailingDisks() []string {
	return s.voters.filter(s.host.View(), func(o Offer) bool { return o.Disk == diskFails })
}

// AbsentVoters returns the voters that are no members with these shards.
func (s *Shards) AbsentVoters() []string { return s.voters.absent(s.host.View()) }

// FailingDisks is like Shards.FailingDisks.
func (l Lease) FailingDisks() []string { return l.job.run.shards.FailingDisks() }
