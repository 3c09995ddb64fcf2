package cluster

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"
	"unicode/utf8"

	"github.com/memberlist/memberlist/internal/cluster/replica"
	"github.com/memberlist/memberlist/internal/cluster/runner"
	"github.com/memberlist/memberlist/internal/cluster/shards"
	"github.com/memberlist/memberlist/internal/core/swim"
	"github.com/memberlist/memberlist/internal/util/text"
)

// ShardOption is an option of OpenShards.
type ShardOption struct {
	voters      []string // nil unless the option is WithQuorum
	lease       time.Duration
	splitBrain  bool
	fewestMoves bool
	grace       time.Duration

	isOfKV bool // only voters, if there are any, run the shards, which change maps only with changeAsOwner
}

// WithFewestMoves assigns shards by rendezvous hashing alone. When a member
// comes or goes, only the shards move that it gains or loses. But the loads are
// random: with 20 shards per member, most have 15 to 25, and with one per
// member, about a third have none.
//
// Without this option, the loads differ by at most one, and some shards also
// move between members that stay. The option applies to all members as long as
// one that has called Run has it.
func WithFewestMoves() ShardOption { return ShardOption{fewestMoves: true} }

// WithQuorum prevents a split brain in a partition. A member runs shards only
// while a majority of the voters renew its lease. If it is cut off, it cancels
// its shards within one lease, and their callbacks must return within another:
// the other members start those shards after two leases. The package
// documentation lists the exceptions.
//
// The voters are names of members that open these shards; they need not call
// Run. A lease of 0 means 5 times Config.ProbeInterval. Any other must be
// between Config.ProbeInterval and an hour. Give all members the same voters
// and lease, and add or remove one voter per deploy. Start a new voter before you
// list it. Lists that could each have a majority of their own stop the shards, and
// [Node.CheckReady] fails on the member that has joined with such a list.
//
// A voter without Options.Dir, or with a new one, counts for the state in maps only
// when it has caught up. If that needs an absent voter, the shards wait until it
// returns, or is removed with Memberlist.ForceRemove.
//
// A member whose [Node.SaveError] lasts for a few probe intervals hands its shards
// off, provided that a voter's disk still works. It takes them back when its own disk
// has worked for some seconds, or if no other member takes shards.
//
// The changes that a former owner makes to a [Map] lose to those of the next one,
// whatever the clocks say. If a callback or handler has not returned when the next
// owner may start, for example after a stall, all changes of maps on its node return
// [ErrShardLost] until it has. So a callback must wait for the goroutines that
// write for it. Meanwhile, a node that has maps open takes no shards of any name.
//
// To that end, the voters and the members that call Run give all their changes of maps
// the time of the epochs. It can stay ahead of the wall clocks after a clock error or
// RestartAbove. Other members' changes can then lose to earlier ones that they have not
// seen yet. Crashes do not move it ahead. Instead, if all voters with an Options.Dir
// crash and restart at once, the shards and Node.Start wait up to 17 seconds longer.
//
// [Node.Sync] also waits for a majority of the voters if it is given the
// context of a shard or its handler. [Node.Quorum] is unrelated to shards: it
// only reports whether a majority is present.
func WithQuorum(voters []string, lease time.Duration) ShardOption {
	names := []string{}
	for _, name := range voters {
		names = append(names, swim.CleanName(name)) // as for Config.Name
	}
	slices.Sort(names)
	return ShardOption{voters: slices.Compact(names), lease: lease}
}

// WithSplitBrain lets each side of a partition run all shards. Choose it if the work
// must go on and may be done twice, or if a database checks [Shard].Epoch. If the
// shards keep their state in a [Map], confirmed writes can be lost when the partition
// heals. [WithQuorum] overrides it.
func WithSplitBrain() ShardOption { return ShardOption{splitBrain: true} }

// WithGracePeriod sets the time that the handlers of a [ShardQuery] and of
// [Shards.Do] have to finish in a handoff. Then they are canceled. 0 means
// 7 seconds. Other requests for the shard wait meanwhile, and so does
// [Node.Drain]: with a longer time, give both a later deadline. Each member may
// have another time. [Node.Close] shortens it to Options.LeaveTimeout.
//
// A handler that waits for events should not use up this time, but return when
// [Shard.Ending] tells it to.
func WithGracePeriod(d time.Duration) ShardOption { return ShardOption{grace: d} }

// defaultGracePeriod leaves the requests that wait for a move 3 seconds of
// their callTimeout, in which the shard stores and loads its state.
const defaultGracePeriod = 7 * time.Second

// maxOpenShards limits the calls of OpenShards, because all members store the
// names. A program has one name for each kind of work, so it needs only a few.
const maxOpenShards = 32

// leaseIntervals is the default of a lease, in probe intervals. It is about the
// time that the detection of a failure takes.
const leaseIntervals = 5

// OpenShards opens count shards with this name, from 1, which is a singleton,
// to 16,384. Opening them again with the same arguments returns the same value.
// A node can open 32 names. If an argument is invalid, Start and Run return the
// error.
//
// A node with seeds must say what happens in a partition: with [WithQuorum], only one
// side runs the shards, and with [WithSplitBrain], both do. Otherwise Start fails, or
// Run if the shards are opened later.
//
// count should be equal on all members. Otherwise the number of most members
// that call Run applies, the other members run nothing, and Memberlist.Problems
// reports it. Shards of different numbers never run at the same time.
func OpenShards(n *Node, name string, count int, options ...ShardOption) *Shards {
	if !n.isCreated() {
		return &Shards{err: errNoNode}
	}
	opts := shards.Options{Name: name, Self: n.conf.Name, Count: count, ProbeInterval: n.probeInterval()}
	grace, maySplit := defaultGracePeriod, n.opts.Seeds == nil
	for _, o := range options {
		grace, maySplit = cmp.Or(o.grace, grace), maySplit || o.splitBrain
		if o.fewestMoves {
			opts.Method = shards.Rendezvous
		}
		if o.isOfKV {
			opts.SettlesAtOnce, opts.Aligned, opts.NeverBacksOff = !o.splitBrain, true, true
		}
		if o.voters != nil {
			opts.Voters, opts.WritesByLease, opts.OnlyVotersRun, opts.Quiesces = o.voters, o.isOfKV, o.isOfKV, o.isOfKV
			opts.Lease = cmp.Or(o.lease, min(leaseIntervals*opts.ProbeInterval, shards.MaxLease))
		}
	}
	s, err := n.serving.open(opts, grace, maySplit)
	n.mu.Lock()
	defer n.mu.Unlock()
	if err != nil {
		n.startErr = cmp.Or(n.startErr, err)
		return &Shards{err: err}
	}
	n.store.AddVoters(opts.Voters)
	return s
}

// probeInterval returns Config.ProbeInterval, or that of a LAN if it is 0 or
// invalid.
func (n *Node) probeInterval() time.Duration {
	if n.conf.ProbeInterval < time.Millisecond {
		return time.Second
	}
	return n.conf.ProbeInterval
}

// checkShards returns an error if the arguments of OpenShards are invalid.
func checkShards(o *shards.Options, maySplit bool) error {
	switch {
	case o.Name == "" || len(o.Name) > replica.MaxName || !utf8.ValidString(o.Name):
		return fmt.Errorf("%w: shards %.70q: a name has 1 to %d bytes of UTF-8", ErrInvalidName, o.Name, replica.MaxName)
	case o.Count < 1 || o.Count > shards.MaxCount:
		return fmt.Errorf("cluster: shards %q: the count is %d, but must be from 1 to %d", o.Name, o.Count, shards.MaxCount)
	case o.Voters == nil && !maySplit:
		return fmt.Errorf("cluster: shards %q: choose what happens in a partition: "+
			"with the option WithQuorum, only one side runs the shards, and with WithSplitBrain, both do", o.Name)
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
func (s *serving) open(opts shards.Options, grace time.Duration, maySplit bool) (*Shards, error) {
	if err := checkShards(&opts, maySplit); err != nil {
		return nil, err
	}
	if err := text.CheckDuration(fmt.Sprintf("cluster: shards %q: the grace period", opts.Name), grace, text.MinTime); err != nil {
		return nil, err
	}
	s.opening.Lock()
	defer s.opening.Unlock()
	if known := s.shards[opts.Name]; known != nil {
		return known, known.checkSame(opts, grace)
	}
	if of := runner.Subject(opts.Name); len(s.shards) >= maxOpenShards {
		return nil, fmt.Errorf("cluster: %v: a node can open at most %d %s", of, maxOpenShards, of.Say("names", "KVs and names of OpenShards together"))
	}
	opts.Process = s.node.store.Process
	sh := &Shards{node: s.node, count: opts.Count, grace: grace, runner: s.group.Open(opts, grace, s.node.shardsTime)}
	s.shards[opts.Name] = sh
	if s.started {
		sh.start()
		s.successions.start()
	}
	return sh, nil
}

// checkSame returns an error if the shards are opened again with other
// arguments.
func (s *Shards) checkSame(opts shards.Options, grace time.Duration) error {
	switch known := s.runner.Options(); {
	case s.grace != grace:
		return fmt.Errorf("%w: shards %q were opened with another grace period", ErrInvalidName, opts.Name)
	case known.Count != opts.Count || known.Lease != opts.Lease || !slices.Equal(known.Voters, opts.Voters):
		return fmt.Errorf("%w: shards %q were opened with another count or quorum", ErrInvalidName, opts.Name)
	case known.Method != opts.Method:
		return fmt.Errorf("%w: shards %q were opened with and without WithFewestMoves", ErrInvalidName, opts.Name)
	}
	return nil
}

// startShards starts the Shards that were opened before Start.
func (s *serving) startShards() {
	s.opening.Lock()
	defer s.opening.Unlock()
	s.started = true
	for _, sh := range s.shards {
		sh.start()
	}
}

// start is called when the shards are open and Start has joined the cluster.
func (s *Shards) start() {
	s.runner.Start(s.node.tasks)
	s.node.serving.lookout.start()
}

// opened returns all Shards of the node, in no order.
func (s *serving) opened() []*Shards {
	s.opening.Lock()
	defer s.opening.Unlock()
	return slices.Collect(maps.Values(s.shards))
}
