package cluster

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"slices"
	"sync"
	"time"
	"weak"

	"github.com/memberlist/memberlist/internal/cluster/majority"
	"github.com/memberlist/memberlist/internal/util/text"
)

// Quorum reports whether more than half of a list of members, the voters, are
// present. Once both sides of a partition have noticed it, at most one of them
// has quorum. Do not use a Quorum as a leader election or a lock: see [Shards]
// and [Locks]. All methods are safe for concurrent use.
type Quorum struct {
	node   *Node
	voters majority.Voters
	grace  time.Duration

	// guarded by Node.mu
	state   QuorumState
	timer   *time.Timer                // grants quorum after the grace period
	watches map[chan struct{}]struct{} // one channel for each call of Watch; see notify
	ended   chan struct{}              // closed by end
	once    sync.Once                  // closes ended
}

// QuorumState is the state of a Quorum.
type QuorumState struct {
	HasQuorum bool
	Since     time.Time // last change of HasQuorum, or the creation of the Quorum
	Present   []string  // voters that are members, sorted
	Missing   []string  // the other voters, sorted
	Err       error     // not nil if the list of voters is empty or contains an empty name, which never is a member
}

// errNoVoter is the error of a Quorum with an invalid list of voters.
var errNoVoter = errors.New("cluster: the list of voters is empty or contains an empty name")

// Quorum returns a Quorum of the members with the given names, the voters. It
// begins without quorum. It gains quorum when more than half of the voters have
// been present for the whole grace period, and loses it as soon as half or more
// of them are missing, or when the node is closed. A grace period that is
// negative or below 1 ms, such as a number without a unit, makes Start fail.
// After Start, it is logged.
//
// A Quorum has no effect on shards: for those, use [WithQuorum].
func (n *Node) Quorum(voters []string, grace time.Duration) *Quorum {
	q := &Quorum{node: n, voters: slices.Clone(voters), grace: grace, watches: make(map[chan struct{}]struct{}), ended: make(chan struct{})}
	slices.Sort(q.voters)
	q.voters = slices.Compact(q.voters)
	q.state.Since = time.Now()
	if len(q.voters) == 0 || q.voters[0] == "" {
		q.state.Err = errNoVoter
		n.log.Warn("quorum", errNoVoter.Error())
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.closing.Err() != nil {
		q.end()
		return q
	}
	if err := text.CheckDuration("cluster: grace period", grace, text.MinTime); err != nil {
		n.startErr = cmp.Or(n.startErr, err)
		n.log.Warn("grace period", err.Error())
	}
	if len(n.quorums) == cap(n.quorums) { // remove those that nobody uses before the slice grows
		n.eachQuorum(func(*Quorum) {})
	}
	n.quorums = append(n.quorums, weak.Make(q))
	q.update()
	return q
}

// eachQuorum calls f for each Quorum that is in use, and forgets the others. A
// Quorum is in use while the program has a reference to it or ranges over
// Watch. Node.mu is held.
func (n *Node) eachQuorum(f func(*Quorum)) {
	n.quorums = slices.DeleteFunc(n.quorums, func(p weak.Pointer[Quorum]) bool {
		q := p.Value()
		if q != nil {
			f(q)
		}
		return q == nil
	})
}

// update computes the state after a change of members. It does nothing if the
// node is closed. Node.mu is held.
func (q *Quorum) update() {
	if q.node.closing.Err() != nil {
		return
	}
	var present, missing []string
	for _, v := range q.voters {
		if q.node.members[v] != nil {
			present = append(present, v)
		} else {
			missing = append(missing, v)
		}
	}
	if slices.Equal(present, q.state.Present) && len(missing) == len(q.state.Missing) { // Missing is empty before the first call
		return
	}
	q.state.Present, q.state.Missing = present, missing
	switch {
	case !q.voters.Suffice(len(present)):
		if q.timer != nil {
			q.timer.Stop()
			q.timer = nil
		}
		if q.state.HasQuorum {
			q.state.HasQuorum, q.state.Since = false, time.Now()
		}
	case !q.state.HasQuorum && q.timer == nil:
		var timer *time.Timer
		self := weak.Make(q) // the timer does not keep a Quorum in memory that nobody uses
		timer = time.AfterFunc(q.grace, func() {
			if q := self.Value(); q != nil {
				q.grant(&timer)
			}
		})
		q.timer = timer
	}
	q.notify()
}

// grant sets HasQuorum. A timer calls it at the end of the grace period. If the
// timer was stopped or replaced meanwhile, grant does nothing. The parameter
// points to the variable with this timer, which update sets while it holds
// Node.mu.
func (q *Quorum) grant(timer **time.Timer) {
	q.node.mu.Lock()
	defer q.node.mu.Unlock()
	if q.timer == *timer {
		q.timer = nil
		q.state.HasQuorum, q.state.Since = true, time.Now()
		q.notify()
	}
}

// notify wakes all loops over Watch. Node.mu is held.
func (q *Quorum) notify() {
	for w := range q.watches {
		select {
		case w <- struct{}{}:
		default:
		}
	}
}

// end is called when the node is closed. It ends the quorum and all loops over
// Watch. Node.mu is held.
func (q *Quorum) end() {
	if q.state.HasQuorum {
		q.state.HasQuorum, q.state.Since = false, time.Now()
	}
	if q.timer != nil {
		q.timer.Stop()
		q.timer = nil
	}
	q.once.Do(func() { close(q.ended) })
}

// State returns the current state.
func (q *Quorum) State() QuorumState {
	q.node.mu.Lock()
	defer q.node.mu.Unlock()
	s := q.state
	s.Present, s.Missing = slices.Clone(s.Present), slices.Clone(s.Missing)
	return s
}

// Watch returns the current state and then each new one. A slow reader receives
// only the latest state. The subscription begins with the call of Watch, not
// with the loop. It ends when ctx is done or the node is closed. The sequence
// can be ranged over once.
func (q *Quorum) Watch(ctx context.Context) iter.Seq[QuorumState] {
	changed := make(chan struct{}, 1) // holds a token while the state may be new
	changed <- struct{}{}             // the current state is the first new one
	q.node.mu.Lock()
	q.watches[changed] = struct{}{}
	q.node.mu.Unlock()
	remove := func() {
		q.node.mu.Lock()
		defer q.node.mu.Unlock()
		delete(q.watches, changed)
	}
	stop := context.AfterFunc(ctx, remove)
	return func(yield func(QuorumState) bool) {
		defer remove()
		defer stop()
		var last *QuorumState // the previous state
		for {
			select {
			case <-changed:
				s := q.State()
				isNew := last == nil || s.HasQuorum != last.HasQuorum || s.Since != last.Since || !slices.Equal(s.Present, last.Present)
				if isNew && !yield(s) {
					return
				}
				last = &s
			case <-ctx.Done():
				return
			case <-q.ended:
				return
			}
		}
	}
}
