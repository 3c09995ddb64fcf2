package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/shared/replica"
	"github.com/memberlist/memberlist/internal/shared/shards"
)

// Shards divides work into a fixed number of parts, and runs each on one member.
// When a shard moves because a member starts, drains, closes or becomes unhealthy,
// the next owner starts it only after the function of the previous one has
// returned. After a failure, it moves when the failure is detected.
//
// A member that is declared dead may still run, for example in a partition. Its
// shards then run twice, unless WithQuorum is used. Shard.Epoch lets a database
// refuse the earlier owner. For strict locks, use a system with consensus, such as
// etcd. docs/shards.md lists all cases.
//
// All methods are safe for concurrent use.
type Shards struct {
	node     *Node
	opts     shards.Options
	err      error // of OpenShards; the fields below are then unused
	openedAt time.Time
	table    atomic.Pointer[ownerTable] // nil while there are no owners

	mu      sync.Mutex // guards the fields below; taken before Node.mu
	clock   clock
	machine *shards.Machine
	timer   *time.Timer   // calls Tick
	changed notifier      // after each input, and when the calls to a member have ended
	view    *view         // what the machine knows
	willing bool          // as well; see isWilling
	outbox  []shardPacket // sent when mu is released
	runner  *runner       // nil unless Run is in progress
	jobs    jobs
	record  shardRecord

	gateOpened notifier
	isCalled   bool // a member has sent a request of a ShardQuery
	routes     routes
	sightings  sightings
	leaving    shards.Set // what was assigned here or ran here when Drain began
}

// Shard is a shard that runs on this member.
type Shard struct {
	Index int // from 0 to Count-1
	Count int // the number of shards

	// Epoch is higher than for earlier owners of this shard, except after some
	// failures: see RestartAbove and docs/shards.md. Store it with each write, and
	// refuse writes with a lower one. It is about the time in microseconds since
	// 1970, and fits into an int64.
	Epoch uint64

	shards *Shards
	gate   *gate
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

// ShardOption is an option of OpenShards.
type ShardOption struct {
	voters      []string // nil unless the option is WithQuorum
	lease       time.Duration
	fewestMoves bool
}

// WithFewestMoves assigns shards by rendezvous hashing alone. When a member
// comes or goes, only the shards move that it gains or loses. But the loads are
// random: with 20 shards per member, most have 15 to 25, and with one per
// member, about a third have none.
//
// Without this option, the loads differ by at most one, and some shards also
// move between members that stay. The option applies to all members as long as
// one that has called Run has it, or one of version 0.2.0 has opened the shards.
func WithFewestMoves() ShardOption { return ShardOption{fewestMoves: true} }

// WithQuorum keeps shards from running twice in a partition. A member runs shards
// only while more than half of the voters have confirmed, within the time lease,
// that they list it. The others start its shards after twice that time. So a
// function has the time lease to return when its context ends.
//
// The voters are names of members that open these shards; they need not call Run.
// A lease of 0 means 5 times Config.ProbeInterval. It must be between
// Config.ProbeInterval and an hour. Both should be equal on all members.
func WithQuorum(voters []string, lease time.Duration) ShardOption {
	names := []string{}
	for _, name := range voters {
		names = append(names, strings.TrimSpace(name)) // as for Config.Name
	}
	slices.Sort(names)
	return ShardOption{voters: slices.Compact(names), lease: lease}
}

// maxOpenShards limits the calls of OpenShards, because all members store the
// names.
const maxOpenShards = 32

// OpenShards opens count shards with this name, from 1, which is a singleton, to
// 16,384. Opening them again with the same arguments returns the same value. A node
// can open 32 names. If an argument is invalid, Start and Run return the error.
//
// count should be equal on all members. Otherwise the number of most members that
// call Run applies, the other members run nothing, and Memberlist.Problems reports
// it. Shards of different numbers never run at the same time.
func OpenShards(n *Node, name string, count int, options ...ShardOption) *Shards {
	if !n.isCreated() {
		return &Shards{err: errNoNode}
	}
	opts := shards.Options{Name: name, Self: n.conf.Name, Count: count, ProbeInterval: n.probeInterval()}
	for _, o := range options {
		if o.fewestMoves {
			opts.Method = shards.Rendezvous
		}
		if o.voters != nil {
			opts.Voters, opts.Lease = o.voters, cmp.Or(o.lease, min(5*opts.ProbeInterval, shards.MaxLease))
		}
	}
	s, err := n.serving.open(opts)
	if err != nil {
		n.mu.Lock()
		defer n.mu.Unlock()
		n.startErr = cmp.Or(n.startErr, err)
		return &Shards{err: err}
	}
	return s
}

// probeInterval returns Config.ProbeInterval, or that of a LAN if it is 0 or invalid.
func (n *Node) probeInterval() time.Duration {
	if n.conf.ProbeInterval < time.Millisecond {
		return time.Second
	}
	return n.conf.ProbeInterval
}

// checkShards returns an error if the arguments of OpenShards are invalid.
func checkShards(o *shards.Options) error {
	switch {
	case o.Name == "" || len(o.Name) > replica.MaxName || !utf8.ValidString(o.Name):
		return fmt.Errorf("%w: shards %.70q: a name has 1 to %d bytes of UTF-8", ErrInvalidName, o.Name, replica.MaxName)
	case o.Count < 1 || o.Count > shards.MaxCount:
		return fmt.Errorf("cluster: shards %q: the count is %d, but must be from 1 to %d", o.Name, o.Count, shards.MaxCount)
	case o.Voters == nil:
		return nil
	case len(o.Voters) == 0 || o.Voters[0] == "":
		return fmt.Errorf("%w: shards %q", errNoVoter, o.Name)
	case o.Lease < o.ProbeInterval || o.Lease > shards.MaxLease:
		return fmt.Errorf("cluster: shards %q: the lease is %v, but must be from %v (ProbeInterval) to %v", o.Name, o.Lease, o.ProbeInterval, shards.MaxLease)
	}
	return nil
}

// open implements OpenShards.
func (s *serving) open(opts shards.Options) (*Shards, error) {
	if err := checkShards(&opts); err != nil {
		return nil, err
	}
	s.opening.Lock()
	defer s.opening.Unlock()
	switch known := s.find(opts.Name); {
	case known == nil && len(s.opened()) >= maxOpenShards:
		return nil, fmt.Errorf("cluster: shards %q: a node can open at most %d names", opts.Name, maxOpenShards)
	case known == nil:
	case known.opts.Count != opts.Count || known.opts.Lease != opts.Lease || !slices.Equal(known.opts.Voters, opts.Voters):
		return nil, fmt.Errorf("%w: shards %q were opened with another count or quorum", ErrInvalidName, opts.Name)
	case known.opts.Method != opts.Method:
		return nil, fmt.Errorf("%w: shards %q were opened with and without WithFewestMoves", ErrInvalidName, opts.Name)
	default:
		return known, nil
	}
	opts.Process = cmp.Or(s.profile().Process, rand.Uint64()|1)
	sh := newShards(s.node, opts)
	all := append(slices.Clone(s.opened()), sh)
	s.shards.Store(&all)
	sh.announce(false)
	if s.started {
		sh.start()
	}
	return sh, nil
}

// startShards starts the Shards that were opened before Start.
func (s *serving) startShards() {
	s.opening.Lock()
	defer s.opening.Unlock()
	s.started = true
	for _, sh := range s.opened() {
		sh.start()
	}
}

// opened returns all Shards of the node. The slice must not be modified.
func (s *serving) opened() []*Shards {
	if all := s.shards.Load(); all != nil {
		return *all
	}
	return nil
}

// find returns the Shards with this name, or nil.
func (s *serving) find(name string) *Shards {
	for _, sh := range s.opened() {
		if sh.opts.Name == name {
			return sh
		}
	}
	return nil
}

// announce tells the other members that this one has opened the shards, and
// whether it runs them.
func (s *Shards) announce(runs bool) {
	s.node.serving.announce(func(p *profile) {
		offers := map[string]offer{}
		maps.Copy(offers, p.Shards)
		before, wasOpen := offers[s.opts.Name]
		offers[s.opts.Name] = offer{
			Count: s.opts.Count, Runs: runs, FewestMoves: s.opts.Method == shards.Rendezvous,
			Observes: !runs && (before.Observes || !wasOpen),
			Busy:     before.Busy, Young: before.Young || !wasOpen && slices.Contains(s.opts.Voters, s.opts.Self),
		}
		p.Shards, p.Process = offers, s.opts.Process
	})
}

// Run makes this member take shards while it serves. For each of them it calls f
// on a goroutine of its own. f must work until its context ends, and then return
// soon: the next owner waits for that. context.Cause says why the context has ended.
//
// If f returns earlier or panics, that is logged and counted, the shard stays on
// this member, and f is called again after 1 to 30 seconds. If f never returns, its
// shard runs nowhere else until this member is gone. Memberlist.Problems reports
// both.
//
// Run returns when ctx is done or the node drains or closes, and all calls of f
// have returned. The error is that of ctx in the first case, and otherwise nil. It
// returns at once with the error of OpenShards, with memberlist.ErrShutdown after
// Close, or if another call of Run is in progress. Run may be called before Start.
//
// The first members of a cluster start their shards 5 probe intervals after Start.
func (s *Shards) Run(ctx context.Context, f func(ctx context.Context, shard Shard)) error {
	switch {
	case s.node == nil:
		return cmp.Or(s.err, errNoNode)
	case f == nil:
		return errNoFunc
	case s.node.closing.Err() != nil:
		return memberlist.ErrShutdown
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

// Index returns the shard of a key. It depends only on the key and on the number
// of shards, also in later versions.
func (s *Shards) Index(key string) int { return shards.Index(key, s.opts.Count) }

// Owner returns the member to which the shard of a key is assigned. ok is false if
// no member takes shards. This member need not call Run. Owner does not wait for a
// lock.
//
// While a shard moves, Owner returns the next owner a moment before the shard runs
// there, and members can disagree.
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

// newOwnerTable returns the table for an assignment that was computed from a view,
// or nil if there are no owners.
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
