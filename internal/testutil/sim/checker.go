package sim

import (
	"bytes"
	"math"
	"net/netip"
	"time"

	"github.com/memberlist/memberlist/internal/core/swim"
)

// checker checks the nodes against the invariants. A step is the processing of
// one input by a node: a packet, a timer or a call. After each step the checker
// examines the rows of the node's member table that have changed. Once per
// virtual second it examines all rows.
type checker struct {
	sim          *Sim
	owners       map[string]*owner // by node name
	noSuspicions bool              // no member may be suspected, because there are no faults any more
}

// owner has what the processes with one node name have announced about
// themselves.
type owner struct {
	highest       uint32 // highest incarnation
	announcements map[announcement]struct{}
	lastProcess   *Node // the latest process, which may have ended
}

// announcement is what a node has announced about itself at one incarnation.
type announcement struct {
	incarnation uint32
	addr        netip.AddrPort
	meta        string
}

// nodeState is what the checker has observed of a node.
type nodeState struct {
	// The current step.
	byTimer        bool            // a timer has triggered the step
	merging        bool            // the step merges another node's table
	receivedClaims []receivedClaim // claims about the state of members

	// The node after the latest step.
	incarnation uint32 // its own incarnation
	tableSize   int    // number of rows
	rows        map[string]*rowState

	resumed    time.Duration // end of the latest pause
	ended      time.Duration // when the process ended
	receivedAt time.Duration // time of the latest received message
	silenceEnd time.Duration // end of the latest long time without received messages
	wokenAt    time.Duration // time of the latest wakeup by a timer
	wakeups    int           // number of wakeups at wokenAt

	answered  time.Duration // when another node last answered a ping of this node
	verdictAt time.Duration // when a member last became dead without a suspicion
}

// rowState is one row of a node's table after the latest step.
type rowState struct {
	swim.Member
	inTable         bool          // the row exists
	joined          bool          // the latest event was a join, not a leave
	joinedAt        time.Duration // time of the latest join
	suspectedAt     time.Duration // start of the latest suspicion
	minTimeout      time.Duration // minimum duration of that suspicion
	private         bool          // the state was not broadcast
	refusedAt       time.Duration // when the member's host last refused a connection of the node
	wasRefused      bool          // refusedAt is valid
	closedAt        time.Duration // when a connection to the member was last closed without an answer
	silentAt        time.Duration // when a connection to the member last met silence
	brokenAt        time.Duration // when the watch stream to the member last ended without a goodbye; 0: never
	leftIncarnation uint32        // highest incarnation of a leave message
	leftAt          time.Duration // time of the latest leave message
	doubted         uint32        // highest incarnation of a dead message or row that only made the member suspect
	failures        failures
}

func newChecker(s *Sim) *checker {
	c := &checker{sim: s, owners: make(map[string]*owner)}
	s.events.add(checkPeriod, c)
	return c
}

func newNodeState(now time.Duration) nodeState {
	return nodeState{resumed: now, receivedAt: now, rows: make(map[string]*rowState)}
}

// ForbidSuspicions declares that there are no faults from now on, so that no
// member may be suspected.
func (s *Sim) ForbidSuspicions() {
	if s.checker != nil {
		s.checker.noSuspicions = true
	}
}

// AllowSuspicions reverts ForbidSuspicions.
func (s *Sim) AllowSuspicions() {
	if s.checker != nil {
		s.checker.noSuspicions = false
	}
}

// row returns the recorded row of a member, and creates it if there is none.
func (st *nodeState) row(name string) *rowState {
	row := st.rows[name]
	if row == nil {
		row = &rowState{}
		st.rows[name] = row
	}
	return row
}

// checkStep checks one step of a node, before its packets are sent.
func (c *checker) checkStep(n *Node, out *swim.Output) {
	c.checkSelf(n)
	left := c.noteLeaves(n)
	c.checkClaims(n)
	c.checkEvents(n, out)
	c.checkNoSelfSend(n, out)
	for i := range out.Events {
		c.checkRow(n, out.Events[i].Member.Name)
	}
	for _, name := range left { // the leave of a dead member changes its row without an event
		c.checkRow(n, name)
	}
	c.checkDeadline(n)
	n.checked.tableSize = n.machine.Len()
}

// addForged records a forged announcement: an attacker has announced a member
// that does not exist. Nodes may then have this member in their tables.
func (c *checker) addForged(name string, a announcement) {
	o := c.owners[name]
	if o == nil {
		o = &owner{announcements: make(map[announcement]struct{}), lastProcess: &Node{Name: name, gone: true}}
		c.owners[name] = o
	}
	o.highest = max(o.highest, a.incarnation)
	o.announcements[a] = struct{}{}
}

// checkSelf records what a node announces about itself, and checks its state.
func (c *checker) checkSelf(n *Node) {
	s, observed := c.sim, &n.checked
	self := n.machine.Self()
	o := c.owners[n.Name]
	if o == nil {
		o = &owner{announcements: make(map[announcement]struct{})}
		c.owners[n.Name] = o
	}
	o.lastProcess = n
	o.announcements[announcement{self.Incarnation, self.Addr, string(self.Meta)}] = struct{}{}
	sparesNamesake := self.State == swim.Left && self.Incarnation == 0 // such a leave removes no older process
	if self.Incarnation < observed.incarnation && !sparesNamesake {
		s.violate(n, "", invGrow, "went from %d to %d", observed.incarnation, self.Incarnation)
	}
	observed.incarnation = self.Incarnation
	o.highest = max(o.highest, self.Incarnation)
	if n.machine.HasLeft() != (self.State == swim.Left) || self.State != swim.Alive && self.State != swim.Left {
		s.violate(n, "", invSelf, "is %v", self.State)
	}
}

// checkEvents checks the events that a node has emitted in this step.
func (c *checker) checkEvents(n *Node, out *swim.Output) {
	s := c.sim
	for i := range out.Events {
		e := &out.Events[i]
		row := n.checked.row(e.Member.Name)
		row.failures.note(e)
		if e.Kind == swim.Departed {
			row.private = e.LocalOnly
		}
		switch e.Kind {
		case swim.Joined:
			if row.joined {
				s.violate(n, e.Member.Name, invEvents, "joined while it was a member")
			}
			c.checkReturn(n, e, row)
			row.joined, row.joinedAt = true, s.now
		case swim.Departed:
			if !row.joined {
				s.violate(n, e.Member.Name, invEvents, "departed while it was not a member")
			}
			row.joined = false
			c.checkDeath(n, e, row)
			if n.checked.merging && e.Member.State == swim.Dead {
				s.violate(n, e.Member.Name, invDeadRows, "declared dead because of a row from %s", e.From)
			}
		case swim.Suspected:
			c.checkSuspected(n, e, row)
			fallthrough
		case swim.Updated, swim.Confirmed, swim.Recovered:
			if !row.joined {
				s.violate(n, e.Member.Name, invEvents, "%v while it was not a member", e.Kind)
			}
		}
	}
}

// checkSuspected checks the beginning of a suspicion, and records its minimum
// duration.
func (c *checker) checkSuspected(n *Node, e *swim.Event, row *rowState) {
	observed, name := &n.checked, e.Member.Name
	if c.noSuspicions || c.sim.faults.Total() == 0 {
		c.sim.violate(n, name, invFalseSuspicion, "suspected by %s", e.From)
	}
	// The minimum duration depends on the size of the table. The table may have
	// changed in this step, so the smaller size is used.
	size := n.machine.Len()
	if observed.tableSize > 0 {
		size = min(size, observed.tableSize)
	}
	row.suspectedAt, row.minTimeout = c.sim.now, c.sim.opt.Settings.shortestSuspicion(size)
}

// checkDeath checks that a suspicion has lasted long enough when it expires and
// the node declares the member dead. It ignores steps that no timer has
// triggered: in these the node has received the death from another node.
func (c *checker) checkDeath(n *Node, e *swim.Event, row *rowState) {
	if e.Crashed || e.Silent {
		c.checkVerdict(n, e, row)
		return
	}
	if !n.checked.byTimer || e.LocalOnly || e.Member.State != swim.Dead || !c.sim.opt.Settings.follows(n.index, swim.Takeover) {
		return
	}
	if waited := c.sim.now - row.suspectedAt; waited < row.minTimeout && waited < c.minSuspicion(n, row) {
		c.sim.violate(n, e.Member.Name, invMinSuspicion, "declared dead after %v, not %v", waited, row.minTimeout)
	}
}

// shortestSuspicion returns the minimum timeout of a suspicion in a table of n
// rows: log10(n) * SuspicionMult * ProbeInterval. As in hashicorp/memberlist,
// the logarithm is at least 1 and is truncated to three decimals.
func (s *Settings) shortestSuspicion(n int) time.Duration {
	scale := math.Floor(max(1, math.Log10(max(1, float64(n))))*1000) / 1000
	return time.Duration(scale * float64(s.SuspicionMult) * float64(s.ProbeInterval)).Truncate(time.Microsecond)
}

// longestSuspicion returns the maximum timeout of a suspicion in a table of n
// rows.
func (s *Settings) longestSuspicion(n int) time.Duration {
	return time.Duration(s.SuspicionMaxTimeoutMult) * s.shortestSuspicion(n)
}

// checkRow compares a row of the node's table with the same row after the
// previous step, and records it.
func (c *checker) checkRow(n *Node, name string) {
	if name == n.Name || name == "" {
		return
	}
	now, exists := n.machine.Lookup(name)
	recorded := n.checked.row(name)
	mayBeRemoved := !aliveOrSuspect(recorded.State) && c.sim.time().Sub(recorded.Since) >= c.sim.opt.Settings.GossipToTheDeadTime
	switch {
	case !recorded.inTable || mayBeRemoved: // if the row exists, it may be a new one
	case !exists:
		c.sim.violate(n, name, invReap, "a row was removed that was %v since %v", recorded.State, since(recorded.Since))
	case recorded.Addr == now.Addr:
		c.checkChange(n, &recorded.Member, &now)
	default:
		c.checkMove(n, &recorded.Member, &now)
	}
	recorded.inTable = exists
	if exists {
		recorded.Member, recorded.private = now, recorded.private && now.State != swim.Alive
		c.checkIdentity(n, &now)
	}
}

// aliveOrSuspect reports whether a member in that state is still a member.
func aliveOrSuspect(s swim.State) bool { return s == swim.Alive || s == swim.Suspect }

// checkChange checks that a member whose address is unchanged does not go back
// to a lower incarnation, and becomes alive again only with a higher one.
func (c *checker) checkChange(n *Node, was, now *swim.Member) {
	if n.checked.rows[now.Name].private {
		return // the node may revert a suspicion or death that it has not broadcast
	}
	revived := !aliveOrSuspect(was.State) && aliveOrSuspect(now.State) || was.State == swim.Suspect && now.State == swim.Alive
	if now.Incarnation < was.Incarnation || revived && now.Incarnation == was.Incarnation {
		c.sim.violate(n, now.Name, invReturn, "went from %v %d to %v %d", was.State, was.Incarnation, now.State, now.Incarnation)
	}
}

// checkMove checks whether a member's name may move to another address. It may
// if the member has left, if it has been dead for longer than
// DeadNodeReclaimTime, or if a process at the new address has answered a ping.
func (c *checker) checkMove(n *Node, was, now *swim.Member) {
	p := &c.sim.opt.Settings.Params
	age := c.sim.time().Sub(was.Since)
	switch {
	case was.State == swim.Left, n.checked.row(now.Name).leftAt == c.sim.now: // the member may have left and joined in one push/pull
	case was.State == swim.Dead && p.DeadNodeReclaimTime > 0 && age > p.DeadNodeReclaimTime:
	case n.checked.answered == c.sim.now && c.sim.opt.Settings.follows(n.index, swim.Takeover):
	default:
		c.sim.violate(n, now.Name, invMove, "went from %v, %v for %v, to %v", was.Addr, was.State, age, now.Addr)
	}
}

// checkIdentity checks that the incarnation, address and metadata in a row were
// announced by a process with that name.
func (c *checker) checkIdentity(n *Node, row *swim.Member) {
	o := c.owners[row.Name]
	if o == nil {
		c.sim.violate(n, row.Name, invIncarnation, "no process with that name was ever started")
		return
	}
	if row.Incarnation > o.highest {
		c.sim.violate(n, row.Name, invIncarnation, "is known with %d, has reached %d", row.Incarnation, o.highest)
	}
	if row.State != swim.Alive {
		return // a suspicion can raise the incarnation, but contains neither address nor metadata
	}
	if _, ok := o.announcements[announcement{row.Incarnation, row.Addr, string(row.Meta)}]; !ok {
		c.sim.violate(n, row.Name, invClaims, "has never announced %v and %q at %d", row.Addr, bytes.Clone(row.Meta), row.Incarnation)
	}
}
