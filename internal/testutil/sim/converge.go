package sim

import (
	"bytes"
	"fmt"
	"time"

	"github.com/memberlist/memberlist/internal/core/swim"
)

// Disagreement is a difference between a node's member table and the cluster.
type Disagreement struct {
	Node  *Node  // the node with the wrong table
	About string // name of the member whose row is wrong
	Text  string // what is wrong
}

// Error returns a description of the difference.
func (d *Disagreement) Error() string {
	return fmt.Sprintf("%v about %s: %s", d.Node, d.About, d.Text)
}

// FirstDisagreement compares the tables of all members: the running nodes that
// have not left. It returns nil if every table lists all members as alive, with
// their current incarnation, address and metadata, and lists no other node as
// alive or suspect. Otherwise it returns the first difference.
func (s *Sim) FirstDisagreement() *Disagreement {
	current := make(map[string]swim.Member) // what each member knows about itself
	var members []*Node
	for _, n := range s.Running() {
		if !n.machine.HasLeft() {
			current[n.Name] = n.machine.Self()
			members = append(members, n)
		}
	}
	for _, n := range members {
		if d := n.findDisagreement(members, current); d != nil {
			return d
		}
	}
	return nil
}

// findDisagreement returns the first difference between the node's table and
// what the members know about themselves, or nil if there is none.
func (n *Node) findDisagreement(members []*Node, current map[string]swim.Member) *Disagreement {
	for _, o := range members {
		is := current[o.Name]
		row, ok := n.machine.Lookup(o.Name)
		switch {
		case !ok:
			return &Disagreement{n, o.Name, "is not known"}
		case row.State != swim.Alive:
			return &Disagreement{n, o.Name, fmt.Sprintf("is alive, not %v", row.State)}
		case row.Incarnation != is.Incarnation:
			return &Disagreement{n, o.Name, fmt.Sprintf("has incarnation %d, not %d", is.Incarnation, row.Incarnation)}
		case row.Addr != is.Addr:
			return &Disagreement{n, o.Name, fmt.Sprintf("is at %v, not %v", is.Addr, row.Addr)}
		case !bytes.Equal(row.Meta, is.Meta):
			return &Disagreement{n, o.Name, fmt.Sprintf("has meta %q, not %q", is.Meta, row.Meta)}
		}
	}
	if n.machine.NumAlive() == len(members) {
		return nil
	}
	for row := range n.machine.All {
		if _, ok := current[row.Name]; !ok && aliveOrSuspect(row.State) { // alive or suspect
			return &Disagreement{n, row.Name, fmt.Sprintf("has left or failed, but is %v", row.State)}
		}
	}
	return &Disagreement{n, "", "has rows twice"}
}

// Await runs the simulation until all nodes agree, and returns how long that
// took. It compares their tables at the given interval. If the nodes still
// disagree after limit, it returns a *Violation.
func (s *Sim) Await(limit, interval time.Duration) (time.Duration, error) {
	begun := s.now
	for {
		d := s.FirstDisagreement()
		if d == nil {
			return s.now - begun, nil
		}
		if s.now-begun > limit {
			s.violate(d.Node, d.About, invAgree, "after %v: %s", limit, d.Text)
			return s.now - begun, s.RunUntil(s.now) // Run returns the violation
		}
		if err := s.RunUntil(s.now + interval); err != nil {
			return s.now - begun, err
		}
	}
}

// ConvergenceTime returns the maximum time after the last fault until all n
// nodes agree. It adds up the durations of all steps that may be necessary. The
// sum is doubled because messages may be lost. The longest test of
// a returning member is added afterwards.
func (s *Settings) ConvergenceTime(n int) time.Duration {
	probes := time.Duration(2*n+s.AwarenessMax) * s.ProbeInterval // two rounds; a high health score makes probes longer
	reconnects := time.Duration(2*n) * min(5*s.ProbeInterval, 5*time.Second)
	removal := s.GossipToTheDeadTime + s.DeadNodeReclaimTime // of dead members
	pushPulls := 2*s.PushPullInterval + 2*s.StreamTimeout
	return longestTest*s.ProbeInterval + 2*(probes+s.longestSuspicion(n)+removal+pushPulls+reconnects)
}
