package runner

// This file makes the contents of maps follow a shard. The report that a shard
// has ended would overtake what its function has written. So this member keeps
// reporting the shard as running to each member that may lack these changes:
//
//	next owner                           this member
//	Ask, with a digest of its maps  →    ends the shard; the function returns
//	                                ←    Report: the shard still runs
//	                                ←    the entries that the next owner lacks
//	receipts                        →
//	                                ←    Report: the shard has ended
//
// If the digests are equal, the first report says that the shard has ended. To
// report too many shards only delays their start, so the rule of package shards
// holds.

import (
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/memberlist/memberlist/internal/diagnose"
	"github.com/memberlist/memberlist/internal/shared/replica"
	"github.com/memberlist/memberlist/internal/shared/shards"
)

const (
	// endingTTL is how long a shard that has ended here waits for its state. By
	// then, the regular comparisons have spread the changes to all members.
	endingTTL = 3 * replica.SyncInterval
	// staleProblemTTL is how long a transfer that has stalled is a problem. It
	// is long enough for an alert to fire.
	staleProblemTTL = 10 * time.Minute
)

// transfers records which members may lack the state of shards that have ended
// here. Shards.mu guards it.
type transfers struct {
	endings    []ending              // those that have not expired, oldest first
	lastEnding uint64                // the number of the latest one
	recipients map[string]*recipient // by name; only members of the view

	staleText  string // describes the latest transfer that has stalled
	staleUntil time.Time
}

// ending says that the functions of some shards have returned. Endings are
// numbered from 1.
type ending struct {
	shards shards.Set
	number uint64
	at     time.Time
}

// recipient is a process of another member that may take over shards.
type recipient struct {
	process uint64
	digest  uint64     // of its maps, from its latest Ask; 0 before the first
	takes   shards.Set // what it has last asked this member to end
	has     uint64     // it has the changes up to this ending, or must do without them

	isReceiving bool
	stalledAt   time.Time                 // when a transfer to it has last stalled
	withheld    map[uint64]shards.Message // the true reports while isReceiving, by their Ref
}

// addEnding records that the functions of shards have returned.
func (t *transfers) addEnding(returned shards.Set) {
	t.lastEnding++
	t.endings = append(t.endings, ending{returned, t.lastEnding, time.Now()})
}

// endedAfter returns the shards of the endings with a higher number.
func (t *transfers) endedAfter(number uint64) (ended shards.Set) {
	for _, e := range t.endings {
		if e.number > number {
			ended = ended.Union(e.shards)
		}
	}
	return ended
}

// isAwaited reports whether a transfer is in progress that its recipient still
// needs.
func (t *transfers) isAwaited() bool {
	for _, r := range t.recipients {
		if r.isReceiving && r.has < t.lastEnding {
			return true
		}
	}
	return false
}

// expireTransfers is called in each probe interval. It forgets old endings,
// unless a transfer still needs them, and the recipients that are gone.
func (s *Shards) expireTransfers() {
	s.mu.Lock()
	defer s.mu.Unlock()
	t := &s.transfers
	if !t.isAwaited() {
		t.endings = slices.DeleteFunc(t.endings, func(e ending) bool { return time.Since(e.at) > endingTTL })
	}
	maps.DeleteFunc(t.recipients, func(name string, _ *recipient) bool { return s.view.find(name) == nil })
}

// recipient returns the record of another member, or nil if that is gone or of
// version 0.2.0. s.mu is held.
func (s *Shards) recipient(name string) *recipient {
	m := s.view.find(name)
	if m == nil || name == s.opts.Self || m.Older {
		return nil
	}
	r := s.transfers.recipients[name]
	if r == nil || r.process != m.Process {
		r = &recipient{process: m.Process}
		s.transfers.recipients[name] = r
	}
	return r
}

// receiveState reads what a message says about maps. s.mu is held.
func (s *Shards) receiveState(msg *shards.Message) {
	r := s.recipient(msg.From)
	switch {
	case r == nil || r.process != msg.Process:
	case msg.Kind == shards.Ask:
		r.digest = msg.MapsDigest
		if !msg.Shards.Empty() {
			r.takes = msg.Shards
		}
	case msg.Kind == shards.Report && msg.Stale:
		s.reportStale(msg.From, s.opts.Self)
	}
}

// addState completes a message of the machine. s.mu is held.
func (s *Shards) addState(to string, msg *shards.Message) {
	switch msg.Kind {
	case shards.Ask:
		msg.MapsDigest = s.host.Maps.Digest(to)
	case shards.Report:
		if r := s.recipient(to); r != nil {
			s.withhold(to, r, msg)
		}
	}
}

// withhold adds the shards to a report whose state the receiver may lack. If it
// waits for one of them, the state is sent. s.mu is held.
func (s *Shards) withhold(to string, r *recipient, report *shards.Message) {
	report.Stale = !r.stalledAt.IsZero() && time.Since(r.stalledAt) < s.host.LeaveTimeout
	lacking := s.lackingAt(to, r)
	if lacking.Empty() {
		return
	}
	// A member with another number of shards needs all to end, and asks for
	// none.
	hasOtherCount := s.view.find(to).Offers[s.opts.Name].Count != s.opts.Count
	if hasOtherCount || lacking.Overlaps(r.takes) {
		s.beginTransfer(to, r)
	}
	if r.isReceiving {
		r.withheld[report.Ref] = *report
	}
	report.Shards = report.Shards.Union(lacking)
}

// lackingAt returns the shards that have ended here, and whose state a
// recipient may lack. s.mu is held.
func (s *Shards) lackingAt(name string, r *recipient) shards.Set {
	ended := s.transfers.endedAfter(r.has)
	if !ended.Empty() && r.digest == s.host.Maps.Digest(name) {
		r.has = s.transfers.lastEnding
		return nil
	}
	return ended
}

// beginTransfer sends a recipient all entries that it lacks, unless that is in
// progress. Then it sends the reports that were withheld. s.mu is held.
func (s *Shards) beginTransfer(to string, r *recipient) {
	if r.isReceiving {
		return
	}
	r.isReceiving, r.withheld = true, make(map[uint64]shards.Message)
	covered := s.transfers.lastEnding
	go func() {
		stalled := s.host.Maps.Deliver(to)
		s.step(func(m *shards.Machine, t shards.Time) *shards.Output {
			s.endTransfer(to, r, covered, stalled)
			return m.Tick(t)
		})
	}()
}

// endTransfer is called when a recipient has the state up to an ending, or the
// transfer has stalled. s.mu is held.
func (s *Shards) endTransfer(to string, r *recipient, covered uint64, stalled bool) {
	withheld := r.withheld
	r.isReceiving, r.withheld = false, nil
	switch {
	case r.has >= covered: // its digest has shown that gossip was faster
	case stalled:
		// Shards that have ended meanwhile would only stall in the same way.
		r.has, r.stalledAt = s.transfers.lastEnding, time.Now()
		s.reportStale(s.opts.Self, to)
	default:
		r.has = covered
	}
	for _, report := range withheld {
		s.enqueue(to, report)
	}
}

// awaitTransfers is for a member that closes, and so may be gone before the
// next owners ask. It waits until those have the state of its shards.
func (s *Shards) awaitTransfers() {
	s.await(s.host.Closing, func() bool {
		a := s.machine.Assignment()
		for _, name := range a.Members {
			if r := s.recipient(name); r != nil && s.takesAny(name, s.lackingAt(name, r)) {
				s.beginTransfer(name, r)
			}
		}
		return !s.transfers.isAwaited()
	})
}

// takesAny reports whether a member gets keys of these shards. s.mu is held.
func (s *Shards) takesAny(name string, set shards.Set) bool {
	a := s.machine.Assignment()
	for shard := range set.All {
		if len(a.Owners) != s.opts.Count || a.Owner(shard) == name {
			return true
		}
	}
	return false
}

// reportStale reports a transfer that has stalled. Both members do, because the
// previous owner often ends right afterwards. s.mu is held.
func (s *Shards) reportStale(from, to string) {
	s.transfers.staleText = fmt.Sprintf("some may have started on %q with old state, because the changes of maps on %q have not arrived there in time", to, from)
	s.transfers.staleUntil = time.Now().Add(staleProblemTTL)
	s.setProblem(diagnose.ShardStale, s.transfers.staleText)
	go s.host.Log.Warn("stale shards "+s.opts.Name, "shards start without the latest changes of maps", // a log may block
		slog.String("shards", s.opts.Name), slog.String("from", from), slog.String("to", to))
}

// staleProblem describes a recent transfer that has stalled, or returns "".
// s.mu is held.
func (s *Shards) staleProblem() string {
	if time.Now().After(s.transfers.staleUntil) {
		return ""
	}
	return s.transfers.staleText
}
