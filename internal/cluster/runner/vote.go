package runner

// This file has what a member does as a voter, besides answering messages: it stores
// the clock of the epochs (shards.Record), and fetches the maps if it has started
// without its data (shards.Memory).

import (
	"slices"

	"github.com/memberlist/memberlist/internal/cluster/shards"
)

func (s *Shards) isVoter() bool { return slices.Contains(s.opts.Voters, s.opts.Self) }

// isClient reports whether this member only calls shards that the voters run.
func (s *Shards) isClient() bool { return s.opts.OnlyVotersRun && !s.isVoter() }

// restoreLocked passes the stored record to the machine, as soon as the data directory
// has been read.
func (s *Shards) restoreLocked(t shards.Time) {
	if !s.opts.Records || s.isRestored {
		return
	}
	if record, isRead := s.host.LoadRecord(s.opts.Name); isRead {
		s.isRestored = true
		s.apply(s.machine.Restore(t, record))
	}
}

// Restore is called when the data directory has been read, and before the node announces
// itself. So no member sees a voter's offer without Offer.Recovering.
func (g *Group) Restore() {
	var out Pending
	defer g.Flush(&out)
	for _, s := range g.opened() {
		s.mu.Lock()
		s.restoreLocked(s.now())
		out.takeFrom(&s.pending)
		isRecovering := s.machine.IsRecovering()
		s.mu.Unlock()
		if isRecovering {
			s.announceProgress()
		}
	}
}

// store carries out shards.Output.Record. A disk that fails does not stop the leases: it
// is a problem of its own, and its voter confirms no writes.
func (g *Group) store(records []shardRecord) {
	byName := make(map[string]shards.Record)
	for _, r := range records {
		byName[r.of.opts.Name] = r.Record
	}
	g.host.SetRecords(byName)
	g.host.AwaitDisk(g.roster.closing)
	var out Pending
	for _, r := range records {
		r.of.stepInto(&out, func(m *shards.Machine, t shards.Time) *shards.Output { return m.Stored(t, r.Record) })
	}
	g.Flush(&out)
}

// Seal is called before the last write to the data directory.
func (g *Group) Seal() {
	for _, s := range g.opened() {
		s.mu.Lock()
		record, isRestored := s.machine.Seal(), s.isRestored
		s.mu.Unlock()
		if isRestored {
			s.host.SetRecords(map[string]shards.Record{s.opts.Name: record})
		}
	}
}

// startVoting tells the machine whether this voter has its memory.
func (s *Shards) startVoting() {
	isIntact := s.host.IsIntact(s.opts.Name)
	s.step(func(m *shards.Machine, t shards.Time) *shards.Output { return m.StartVoting(t, isIntact) })
	s.announceRecall() // before the node announces the end of its start
}

// catchUp carries out shards.Output.CatchUp, unless the node is closed before.
func (s *Shards) catchUp() {
	f := s.fetcher.newFetch(s.closing)
	defer f.cancel()
	if _, err := f.complete(f.ctx, s.host.View); err != nil {
		return
	}
	v := s.host.View()
	heard := f.testimonies(v)
	s.host.NoteIntact(s.opts.Name)
	s.changeOffer(func(o *Offer) { o.Removed = s.voters.removed(v) })
	s.step(func(m *shards.Machine, t shards.Time) *shards.Output { return m.CaughtUp(t, heard) })
}

// announceRecall carries out shards.Output.HasNewRecall.
func (s *Shards) announceRecall() {
	s.changeOffer(func(o *Offer) {
		s.mu.Lock()
		defer s.mu.Unlock()
		recall := s.machine.Recall()
		o.Memory, o.Founders = recall.Memory, recall.Founders
	})
}

// Remove gives up a member that is gone for good, and reports whether shards may have
// waited for it.
func (g *Group) Remove(member string) (wasAwaited bool) {
	for _, s := range g.opened() {
		s.step(func(m *shards.Machine, t shards.Time) *shards.Output {
			if m.Remove(member) {
				wasAwaited = true
				s.setViewLocked(t, s.view, s.willing)
			}
			return m.Tick(t)
		})
		if member != s.opts.Self && slices.Contains(s.opts.Voters, member) {
			wasAwaited = true
			s.changeOffer(func(o *Offer) {
				o.Removed = slices.Compact(slices.Sorted(slices.Values(append(slices.Clone(o.Removed), member))))
			})
		}
	}
	return wasAwaited
}
