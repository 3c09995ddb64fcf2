package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/memberlist/memberlist/internal/core/swim"
	"github.com/memberlist/memberlist/internal/core/wire"
	"github.com/memberlist/memberlist/internal/testutil/churn"
)

// ChurnOutcome is the result of ChurnRun.
type ChurnOutcome struct {
	Seed    uint64
	History *churn.History
	Settled time.Duration // time from the last event until each process listed exactly the right members
	Bound   time.Duration // maximum allowed value of Settled
}

// ChurnRun checks the main promise of a membership protocol. It draws a history
// of kills, leaves, pauses, partitions and restarts from the seed (see package
// churn), and runs it. Settings.SettleTime after the last event, each running
// process must list exactly the running processes that it can reach. The error
// describes the first wrong list.
//
// The check uses only the member lists and no details of the protocol.
func ChurnRun(seed uint64) (ChurnOutcome, error) {
	r := rand.New(rand.NewPCG(seed, 1<<36))
	set := []Settings{LAN(), LAN(), LAN(), Local(), WAN()}[r.IntN(5)]
	return runChurn(seed, set, churn.Random(r))
}

// runChurn runs a history and checks the member lists at its end.
func runChurn(seed uint64, set Settings, h *churn.History) (ChurnOutcome, error) {
	net := Network{Latency: Uniform(200*time.Microsecond, 2*time.Millisecond)}
	c := &churning{
		cluster: churn.NewCluster(h.Size),
		current: make([]*Node, h.Size),
		joined:  make(map[*Node]bool),
	}
	c.Sim = New(Options{Seed: seed, Settings: set, Network: net, OnEvent: c.noteChange})
	if h.Size > churn.MaxSize {
		c.introduce()
	} else {
		c.boot()
	}
	for _, e := range h.Events {
		if err := c.RunUntil(c.now + e.After); err != nil {
			return ChurnOutcome{}, err
		}
		c.cluster.Apply(e)
		c.play(e)
	}
	out := ChurnOutcome{Seed: seed, History: h, Bound: set.SettleTime(h.Size)}
	var err error
	out.Settled, err = c.settle(out.Bound)
	if err != nil {
		err = fmt.Errorf("seed %d, %v: %w", seed, h, err)
	}
	return out, err
}

// churning is a cluster with a history.
type churning struct {
	*Sim
	cluster *churn.Cluster
	current []*Node        // the latest process with each number
	joined  map[*Node]bool // the processes that have joined the cluster
	changed bool           // a member list has changed since the latest check
}

// noteChange records that a member list has changed.
func (c *churning) noteChange(_ *Node, x *swim.Event) {
	c.changed = c.changed || x.Kind == swim.Joined || x.Kind == swim.Departed
}

// introduce starts all processes with complete member lists. To simulate all
// joins of a large cluster would take much longer than the rest of the run.
func (c *churning) introduce() {
	var rows []wire.Row
	for i := range c.current {
		n := c.Start(fmt.Sprint("n", i), nil)
		c.current[i], c.joined[n] = n, true
		rows = n.machine.Rows(rows)
	}
	for _, n := range c.current {
		n.machine.Merge(c.time(), rows)
		n.machine.DropBroadcasts() // all others know the members already
		n.act()
	}
	_ = c.RunUntil(time.Minute) // an error would be reported by the next call again
}

// boot starts all processes, and waits until they know each other.
func (c *churning) boot() {
	for i := range c.current {
		c.current[i] = c.Start(fmt.Sprint("n", i), nil)
		c.join(i, c.current[i])
	}
	for c.firstWrongList() != nil && c.now < time.Minute {
		_ = c.RunUntil(c.now + time.Second) // an error would be reported by the next call again
	}
	_ = c.RunUntil(c.now + time.Duration(c.userRand.Int64N(int64(time.Minute))))
}

// play does what the event says.
func (c *churning) play(e churn.Event) {
	c.Network().Reject = c.Network().Reject && e.Kind != churn.Heal || e.Kind == churn.Reject
	if e.Kind == churn.Heal {
		c.Heal()
	}
	for _, i := range e.Processes {
		n := c.current[i]
		switch e.Kind {
		case churn.Kill:
			n.Kill()
		case churn.Crash:
			n.Crash()
		case churn.Leave:
			n.LeaveThen(n.Kill)
			c.After(leaveTimeout, n.Kill)
		case churn.Pause:
			n.Pause()
		case churn.Resume:
			n.Resume()
		case churn.Split, churn.Reject:
			n.Partition(1)
		case churn.Start:
			n.Kill() // it may still be leaving
			c.current[i] = c.Restart(n, nil)
			c.join(i, c.current[i])
		}
	}
}

// leaveTimeout is the time after which a process ends although its Leave has
// not returned.
const leaveTimeout = 5 * time.Second

// join makes a new process join a member that it can reach. It repeats that
// until it succeeds. If there is no such member, the process is the first one.
func (c *churning) join(i int, n *Node) {
	if n.gone || n.stalls.paused {
		return
	}
	var members []*Node
	for _, j := range c.cluster.Members(i) {
		if x := c.current[j]; x != nil && c.joined[x] {
			members = append(members, x)
		}
	}
	if len(members) == 0 {
		c.joined[n] = true
		return
	}
	n.Join(members[c.userRand.IntN(len(members))], func(ok bool) {
		if ok {
			c.joined[n] = true
			return
		}
		c.After(joinRetryDelay, func() { c.join(i, n) })
	})
}

// SettleStep is how often the member lists are checked after the last event.
const SettleStep = 250 * time.Millisecond

// settle waits until the member lists are right and stay so. It returns when
// they became right, as the time since the call, rounded down to SettleStep.
func (c *churning) settle(bound time.Duration) (time.Duration, error) {
	begun, rightSince := c.now, c.now
	wrong := c.firstWrongList()
	for c.now < begun+bound {
		if err := c.RunUntil(c.now + SettleStep); err != nil {
			return 0, err
		}
		if c.changed {
			wrong, c.changed = c.firstWrongList(), false
		}
		if wrong != nil {
			rightSince = c.now
		} else if c.now-rightSince > min(bound/4, time.Minute) {
			break
		}
	}
	if err := c.firstWrongList(); err != nil {
		return bound, fmt.Errorf("%v after the last event %w", bound, err)
	}
	return rightSince - begun, nil
}

// firstWrongList returns an error that describes the first wrong member list,
// or nil if there is none.
func (c *churning) firstWrongList() error {
	for _, i := range c.cluster.Running() {
		var want []string
		for _, j := range c.cluster.Members(i) {
			want = append(want, c.current[j].Name)
		}
		if n := c.current[i]; !n.lists(want) {
			return fmt.Errorf("%s lists %v instead of %v", n.Name, n.Members(), want)
		}
	}
	return nil
}

// lists reports whether the node lists exactly the given members.
func (n *Node) lists(names []string) bool {
	if n.machine.NumAlive() != len(names) {
		return false
	}
	for _, name := range names {
		if x, ok := n.machine.Lookup(name); !ok || !aliveOrSuspect(x.State) {
			return false
		}
	}
	return true
}

// Members returns the names of the members that the node lists, sorted.
func (n *Node) Members() []string {
	var names []string
	for x := range n.machine.All {
		if aliveOrSuspect(x.State) {
			names = append(names, x.Name)
		}
	}
	slices.Sort(names)
	return names
}
