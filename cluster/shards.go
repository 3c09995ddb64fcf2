package cluster

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/memberlist/memberlist/internal/shared/shards"
)

// Shards divides work into a fixed number of parts, and runs each on one
// member. [OpenShards] opens them, and [Shards.Run] takes part in the work. A
// [ShardQuery] or [Shards.Do] brings a request to the shard of its key.
//
// A move is planned if a member starts, drains, closes, ends Run or becomes
// unhealthy. The next owner then starts the shard only after the function of
// the previous one has returned, and it sees all that this has written to a
// [Map] which both members have open. After a failure, the shard moves when
// that is detected.
//
// A member that is declared dead may still run, for example in a partition. Its
// shards then run twice, unless [WithQuorum] is used. [Shard].Epoch lets a
// database refuse the earlier owner. For strict locks, use a system with
// consensus, such as etcd. The package documentation has the exceptions.
//
// All methods are safe for concurrent use.
type Shards struct {
	node     *Node // nil if err is set
	err      error // of OpenShards; the other fields are then unused
	opts     shards.Options
	openedAt time.Time
	table    atomic.Pointer[ownerTable] // nil while there are no owners

	mu      sync.Mutex // guards the fields below; taken before Node.mu
	clock   clock
	machine *shards.Machine
	timer   *time.Timer   // gives the machine its next Tick
	changed notifier      // after each input, and when the calls to a member have ended
	view    *view         // what the machine knows; nil before its first input
	willing bool          // the machine knows that Run is in progress
	outbox  []shardPacket // sent when mu is released
	runner  *runner       // nil unless Run is in progress
	jobs    jobs
	leaving shards.Set // what was assigned here or ran here when Drain began or Run ended
	record  shardRecord

	readiness readiness
	transfers transfers // of the state of shards that have ended here

	gateOpened notifier // a shard begins to admit requests
	isCalled   bool     // this member has had a handler or a request of a ShardQuery
	routes     routes
	sightings  sightings
}

// Shard is a shard that runs on this member.
type Shard struct {
	Index int // from 0 to Count-1
	Count int // the number of shards

	// Epoch is higher than for earlier owners of this shard, except after some
	// failures: see [Shard.RestartAbove]. Store it with each write, and refuse
	// writes with a lower one. It is about the time in microseconds since 1970,
	// and fits into an int64.
	Epoch uint64

	shards *Shards // nil unless the value is from Run
	gate   *gate   // of the call of the function that has got the value
}

var errNoShard = errors.New("cluster: the Shard is not from Shards.Run")

// Has reports whether a key belongs to the shard.
func (s Shard) Has(key string) bool { return shards.Index(key, s.Count) == s.Index }

// RestartAbove is for an owner that a database has refused, because it knows a
// higher epoch. The context of the shard ends, and the shard starts again above
// that epoch. A lower epoch has no effect. One above 2^62 is an error.
func (s Shard) RestartAbove(epoch uint64) error {
	switch {
	case s.shards == nil || s.Index < 0 || s.Index >= s.shards.opts.Count:
		return errNoShard
	case epoch > shards.MaxEpoch:
		return fmt.Errorf("cluster: the epoch is %d, and the maximum is 2^62", epoch)
	case epoch > s.Epoch:
		s.shards.step(func(m *shards.Machine, t shards.Time) *shards.Output { return m.Supersede(t, s.Index, epoch) })
	}
	return nil
}

// Run makes this member take shards while it serves. For each of them it calls
// f on a goroutine of its own. f must work until its context ends, and then
// return soon: the next owner waits for that. context.Cause says why the
// context has ended, and is [ErrShardLost] unless the move is planned.
//
// In a planned move, the next owner also waits for the changes that f has made
// to maps. If their transfer stalls for Options.LeaveTimeout, the shard starts
// without them. If f returns earlier or panics, that is logged and counted, the
// shard stays on this member, and f is called again after 1 to 30 seconds. If f
// never returns, its shard runs nowhere else until this member is gone.
// Memberlist.Problems reports all three.
//
// Run returns when ctx is done or the node drains or closes, and all calls of f
// have returned. The error is that of ctx in the first case, and otherwise nil.
// It returns at once with the error of OpenShards, with memberlist.ErrShutdown
// after Close, or if another call of Run is in progress. Run may be called
// before Start.
//
// The first members of a cluster start their shards 5 probe intervals after
// Start.
func (s *Shards) Run(ctx context.Context, f func(ctx context.Context, shard Shard)) error {
	switch err := s.check(); {
	case err != nil:
		return err
	case f == nil:
		return errNoFunc
	case !s.setRunner(&runner{ctx, f}):
		return fmt.Errorf("cluster: shards %q: Run is in progress already", s.opts.Name)
	}
	defer s.setRunner(nil)
	s.announce(true)
	select {
	case <-ctx.Done():
		s.announce(false)
	case <-s.node.serving.draining.Done():
	}
	s.await(context.Background(), s.isIdle)
	return ctx.Err()
}

// setRunner begins or ends a call of Run. It returns false if there is another.
func (s *Shards) setRunner(r *runner) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if r != nil && s.runner != nil {
		return false
	}
	s.runner = r
	return true
}

// Index returns the shard of a key. It depends only on the key and on the
// number of shards, also in later versions.
func (s *Shards) Index(key string) int { return shards.Index(key, s.opts.Count) }

// Owner returns the member to which the shard of a key is assigned. ok is false
// if no member takes shards. This member need not call Run. Owner does not wait
// for a lock.
//
// Owner can name a member that does not run the shard: for a moment in a
// planned move, and as long as a move is held up. After a failure, that is
// until it is detected, and with a quorum for up to two leases more. Members
// can disagree meanwhile. A [ShardQuery] finds the member that runs the shard,
// or waits for one.
func (s *Shards) Owner(key string) (owner Member, ok bool) {
	t := s.table.Load()
	if t == nil || s.node.closing.Err() != nil {
		return Member{}, false
	}
	return *t.members[t.owners[shards.Index(key, len(t.owners))]], true
}

// ownerTable is a shards.Assignment with Members in the place of names.
type ownerTable struct {
	owners  []int32
	members []*Member
}

// newOwnerTable returns the table for an assignment that was computed from a
// view, or nil if there are no owners.
func newOwnerTable(a *shards.Assignment, v *view) *ownerTable {
	if len(a.Owners) == 0 {
		return nil
	}
	t := &ownerTable{owners: a.Owners, members: make([]*Member, len(a.Members))}
	for i, name := range a.Members {
		t.members[i] = &v.find(name).Member
	}
	return t
}
