package runner

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/shards"
)

// Shards runs the shards of one name on this member. All exported methods are
// safe for concurrent use.
type Shards struct {
	host     *Host
	opts     shards.Options
	openedAt time.Time
	table    atomic.Pointer[ownerTable] // nil while there are no owners

	mu      sync.Mutex // guards the fields below; taken before the locks of the host
	now     func() shards.Time
	machine *shards.Machine
	timer   *time.Timer   // gives the machine its next Tick
	changed notifier      // after each input, and when the calls to a member have ended
	view    *View         // what the machine knows; nil before its first input
	willing bool          // the machine knows that Run is in progress
	outbox  []shardPacket // sent when mu is released
	run     *run          // nil unless Run is in progress
	jobs    jobs
	leaving shards.Set // what was assigned here or ran here when Drain began or Run ended
	loss    error      // says that shards in leaving were lost, or nil
	record  shardRecord

	readiness   readiness
	cancelFetch func() // ends the latest fetch

	gateOpened notifier // a shard begins to admit requests
	isCalled   bool     // this member has had a handler or a request of a ShardQuery
	routes     routes
	sightings  sightings
}

// Options returns the settings of the shards.
func (s *Shards) Options() shards.Options { return s.opts }

// Run makes this member take shards, and calls f for each. It returns when ctx
// is done or the node drains, and all calls of f have returned.
func (s *Shards) Run(ctx context.Context, f func(context.Context, *Gate)) error {
	if !s.setRun(&run{ctx, f}) {
		return fmt.Errorf("cluster: shards %q: Run is in progress already", s.opts.Name)
	}
	defer s.setRun(nil)
	s.announce(true)
	select {
	case <-ctx.Done():
		s.announce(false)
	case <-s.host.Draining.Done():
	}
	s.await(context.Background(), s.isIdle)
	return ctx.Err()
}

// setRun begins or ends a call of Run. It returns false if there is another.
func (s *Shards) setRun(r *run) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if r != nil && s.run != nil {
		return false
	}
	s.run = r
	if r != nil && s.host.Draining.Err() == nil { // the shards of an earlier call no longer concern Drain
		s.leaving, s.loss = nil, nil
	}
	return true
}

// Supersede restarts a shard above an epoch, unless it runs with a higher one.
func (s *Shards) Supersede(shard int, epoch uint64) {
	s.step(func(m *shards.Machine, t shards.Time) *shards.Output { return m.Supersede(t, shard, epoch) })
}

// index returns the shard of a key.
func (s *Shards) index(key string) int { return shards.Index(key, s.opts.Count) }

// Owner returns the member to which the shard of a key is assigned, or nil. It
// does not wait for a lock.
func (s *Shards) Owner(key string) *Member {
	t := s.table.Load()
	if t == nil || s.host.Closing.Err() != nil {
		return nil
	}
	return t.members[t.owners[shards.Index(key, len(t.owners))]]
}

// ownerTable is a shards.Assignment with Members in the place of names.
type ownerTable struct {
	owners  []int32
	members []*Member
}

// newOwnerTable returns the table for an assignment that was computed from a
// view, or nil if there are no owners.
func newOwnerTable(a *shards.Assignment, v *View) *ownerTable {
	if len(a.Owners) == 0 {
		return nil
	}
	t := &ownerTable{owners: a.Owners, members: make([]*Member, len(a.Members))}
	for i, name := range a.Members {
		t.members[i] = v.find(name)
	}
	return t
}
