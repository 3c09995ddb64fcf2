package statesync

// This file fetches the writes that were made while this node joined.
//
// A seed takes its snapshot before the members know the newcomer. A broadcast in
// between is in neither, because gossip spreads it within milliseconds. So a
// newcomer pulls the application's state once more, when the members know it. If
// they list a failed process with its name at another address, they admit it only
// later, and it pulls again then. It still needs the first pull, because the members
// may stop before they admit it.
//
// The pull is a push/pull with an empty request, so every node answers it. With
// members in the request, a seed that has just restarted would be ready without a
// state. There is no pull if the join has brought no state, or if it was slow.
// The other side is in catchup_answer.go.
//
// All members may leave as soon as the newcomer is ready. So it keeps the stream of
// one join open until the pull has ended, which delays that seed's exit (loaders.go).

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/memberlist/memberlist/internal/core/stream"
	"github.com/memberlist/memberlist/internal/core/swim"
	"github.com/memberlist/memberlist/internal/core/wire"
	"github.com/memberlist/memberlist/internal/util/logging"
)

const (
	// catchUpDelay is the time in which the news of a join reaches the members,
	// and their earlier broadcasts reach the seed, even between continents.
	catchUpDelay = 500 * time.Millisecond
	// maxQuickJoin is the longest exchange that is repeated. A longer one may
	// have filled a slow link, which other joins need, too.
	maxQuickJoin = 2 * time.Second
	// maxTakeover is twice the time in which members with DefaultWANConfig admit
	// a process that has the name of a silent one.
	maxTakeover = 10 * time.Second
	// maxCatchUpTries is the number of members that may be asked. In a rolling
	// deploy, the seed may be the next one to leave.
	maxCatchUpTries = 3
)

// A snapshot describes the application's state that a join has brought.
type snapshot struct {
	from           swim.Peer    // zero if the other node has begun the join
	call           *stream.Call // the stream of that join, if it is still open
	isAdvertised   bool         // from is that node's address in the member table
	hasData        bool         // it is not empty
	isHolder       bool         // it is the cluster's state, and not that of another new node
	isQuick        bool         // the exchange has left room for another one
	hasPredecessor bool         // the members admit this node late: see swim/takeover.go
}

// release lets the source of the snapshot exit.
func (s snapshot) release() {
	if s.call != nil {
		s.call.Close()
	}
}

// isQuick reports whether an exchange that took so long may be repeated.
func (s *Syncer) isQuick(took time.Duration) bool { return took <= min(maxQuickJoin, s.Timeout/2) }

// replaces reports whether the source of s is a better one for the pull than that
// of other. A node that is not ready counts last, because its program may take
// writes all the same.
func (s snapshot) replaces(other snapshot) bool {
	switch {
	case !s.hasData || !other.hasData:
		return s.hasData
	case s.isHolder != other.isHolder:
		return s.isHolder
	}
	return s.isQuick && !other.isQuick
}

// catchUp is the pull that follows the joins of a newcomer.
type catchUp struct {
	joins   atomic.Int64 // number of joins in progress
	changes atomic.Int64 // how often catchUpDelay has begun again

	mu          sync.Mutex // no other lock is taken while it is held
	isScheduled bool
	best        snapshot // zero unless isScheduled
}

// add records the snapshot of a join, and reports whether a pull must be
// scheduled. A member's join counts only until the pull: the first seed to answer
// may be as new as this node. add releases the snapshot that it does not keep.
func (c *catchUp) add(s snapshot, isNewcomer bool) (isFirst bool) {
	dropped := s
	defer func() { dropped.release() }() // without the lock
	c.mu.Lock()
	defer c.mu.Unlock()
	isFirst = isNewcomer && !c.isScheduled
	c.isScheduled = c.isScheduled || isNewcomer
	if c.isScheduled && s.replaces(c.best) {
		c.best, dropped = s, c.best
		c.changes.Add(1)
	} else if c.isScheduled && !isNewcomer && s.from != (swim.Peer{}) {
		c.changes.Add(1) // a further call of Join may have reached members that do not know this node yet
	}
	return isFirst
}

// mayNeedSource reports whether the source of a snapshot must stay for the pull.
func (c *catchUp) mayNeedSource(s snapshot) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return s.isHolder && s.hasData && s.isQuick && c.best.call == nil
}

// take returns the best snapshot, and forgets all.
func (c *catchUp) take() (best snapshot) {
	c.mu.Lock()
	defer c.mu.Unlock()
	best, c.best, c.isScheduled = c.best, snapshot{}, false
	return best
}

// scheduleCatchUp is called after each join. isNewcomer is the node's state when
// the join began. Joins that follow each other closely share one pull.
func (s *Syncer) scheduleCatchUp(got snapshot, isNewcomer bool) {
	if !s.CatchUp || !s.Role().NeedsState() {
		got.release()
		return
	}
	if s.catchUp.add(got, isNewcomer) {
		s.Tasks.Go(s.runCatchUp)
	}
}

// runCatchUp does the pull when it is due.
func (s *Syncer) runCatchUp() {
	isDue := s.awaitJoins()
	best := s.catchUp.take()
	defer best.release()
	if !isDue || !best.isQuick {
		return
	}
	isJoining, _ := s.Readiness.IsJoining()
	s.pullSince(best)
	if best.hasPredecessor && isJoining && s.awaitAdmission() {
		s.pullSince(best)
	}
}

// pullSince fetches the writes that a snapshot lacks. A seed that has left lacks later
// writes, but the other members may be as new as this node. So both are asked then.
func (s *Syncer) pullSince(best snapshot) {
	members := s.catchUpSources(best.from)
	seedIsGone := len(members) == 0 || best.isAdvertised && members[0].Addr != best.from.Addr
	if seedIsGone && best.call != nil {
		s.Tasks.Go(func() { s.pullState(members) })
		s.pullState([]swim.Peer{best.from})
		return
	}
	s.pullState(members)
}

// awaitJoins waits until the joins have ended, and catchUpDelay has passed since the
// best one, and since any further call of Join. It waits for a silent seed, or for such
// calls, only as long as a join could be quick. It returns false if the node shuts down.
func (s *Syncer) awaitJoins() bool {
	for waited := catchUpDelay; ; waited += catchUpDelay {
		moved, changes := s.line.moved.Load(), s.catchUp.changes.Load()
		select {
		case <-time.After(catchUpDelay):
		case <-s.Tasks.Closed():
			return false
		}
		haveEnded := s.catchUp.joins.Load() == 0 && (s.catchUp.changes.Load() == changes || waited >= maxQuickJoin)
		areSilent := s.line.moved.Load() == moved && waited >= maxQuickJoin
		if haveEnded || areSilent {
			return true
		}
	}
}

// awaitAdmission waits until a member has pinged this node, which ends a takeover. It
// returns false after maxTakeover, or if the node shuts down. No catchUpDelay follows:
// the node is ready then, so a deploy may stop the members that have the writes.
func (s *Syncer) awaitAdmission() bool {
	timeout := time.After(maxTakeover)
	for {
		isJoining, changed := s.Readiness.IsJoining()
		if !isJoining {
			return true
		}
		select {
		case <-changed:
		case <-timeout:
			return false
		case <-s.Tasks.Closed():
			return false
		}
	}
}

// pullState merges the application's state of the first source that sends one. A
// failure is no warning, because the periodic push/pulls bring the same writes later.
func (s *Syncer) pullState(sources []swim.Peer) {
	for _, member := range sources {
		if s.hasLeft() {
			return
		}
		user, err := s.pull(member)
		if len(user) > 0 {
			_ = s.mergeUserOrDrop(result{user: user}, false) // a drop is counted
			return
		}
		s.Log.Debug("a member has not sent its state after the join", "member", member.Name, logging.Error(err))
		if stream.IsInterrupted(err) { // the link may be full
			return
		}
	}
}

// catchUpSources returns the members to ask, in order. The seed is first if it
// is still a member: it has a state, and its link has proved quick.
func (s *Syncer) catchUpSources(seed swim.Peer) []swim.Peer {
	members := s.shuffledMembers()
	if i := slices.IndexFunc(members, func(p swim.Peer) bool { return p.Addr == seed.Addr }); i > 0 {
		members[0], members[i] = members[i], members[0]
	}
	return members[:min(len(members), maxCatchUpTries)]
}

// pull returns the application's state of a member.
func (s *Syncer) pull(from swim.Peer) ([]byte, error) {
	ctx, cancel := context.WithTimeout(context.Background(), s.Timeout)
	defer cancel()
	x := swim.Exchange{
		Peer: from, Purpose: swim.AntiEntropy,
		Request: swim.Request{Empty: true, Features: wire.FeaturePull},
	}
	theirs, err := s.fetchState(ctx, &x, new(outbound))
	if err != nil {
		return nil, err
	}
	defer s.Streams.Pool.PutState(theirs)
	s.Engine.View(func(m *swim.Machine) { _, err = m.Response(&x, theirs) })
	if err != nil {
		return nil, err
	}
	return theirs.User, nil
}
