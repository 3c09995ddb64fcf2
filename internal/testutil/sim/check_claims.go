package sim

import (
	"net/netip"

	"github.com/memberlist/memberlist/internal/core/swim"
	"github.com/memberlist/memberlist/internal/core/wire"
	"github.com/memberlist/memberlist/internal/util/address"
)

// receivedClaim is a claim about the state of a member, which a node has
// received in the current step. name is valid only during this step, because it
// refers to the buffer of the message.
type receivedClaim struct {
	state       swim.State // the claimed state
	name        string
	incarnation uint32
	addr        netip.AddrPort // the address in an alive claim
}

// noteClaim records a claim for the checker.
func (n *Node) noteClaim(state swim.State, name string, incarnation uint32) {
	if n.sim.checker != nil {
		n.checked.receivedClaims = append(n.checked.receivedClaims, receivedClaim{state: state, name: name, incarnation: incarnation})
	}
}

// noteAlive records an alive claim.
func (n *Node) noteAlive(name string, incarnation uint32, ip []byte, port uint16) {
	if n.sim.checker != nil {
		addr := address.FromBytes(ip, 0).Addr()
		n.checked.receivedClaims = append(n.checked.receivedClaims, receivedClaim{swim.Alive, name, incarnation, netip.AddrPortFrom(addr, port)})
	}
}

// noteRow records a row of a table that was received in a push/pull. A row that
// lists a member as dead is recorded as a suspicion, because the receiver must
// suspect the member instead of declaring it dead.
func (n *Node) noteRow(r *wire.Row) {
	switch state := swim.State(r.State); state {
	case swim.Alive:
		n.noteAlive(r.Name, r.Incarnation, r.Addr, r.Port)
	case swim.Dead:
		n.noteClaim(swim.Suspect, r.Name, r.Incarnation)
		if row := n.checked.rows[r.Name]; row != nil {
			row.doubted = max(row.doubted, r.Incarnation)
		}
	default:
		n.noteClaim(state, r.Name, r.Incarnation)
	}
}

// checkClaims checks that the node has applied the claims that it received in
// this step by their precedence: at the same incarnation dead overrides suspect
// and suspect overrides alive, and a higher incarnation overrides a lower one.
// It compares the rows before and after the step.
func (c *checker) checkClaims(n *Node) {
	observed := &n.checked
	for i := range observed.receivedClaims {
		claim := &observed.receivedClaims[i]
		if claim.name == n.Name {
			c.checkRefutation(n, claim)
			continue
		}
		now, exists := n.machine.Lookup(claim.name)
		was := observed.rows[claim.name]
		if !exists || was == nil || !was.inTable || was.Addr != now.Addr {
			continue // the row is new, or another process has the name now
		}
		var ignored bool
		switch claim.state {
		case swim.Alive:
			mayIgnore := now.State == swim.Dead && c.mayBeSuppressed(n, claim.name) // flap damping delays its return
			ignored = claim.addr == now.Addr && now.Incarnation < claim.incarnation && !mayIgnore
		case swim.Suspect:
			ignored = now.State == swim.Alive && now.Incarnation <= claim.incarnation
		default: // dead or left
			// A member that has left must not be dead, unless another claim in
			// this step says so.
			leftAsDead := claim.state == swim.Left && now.State == swim.Dead && aliveOrSuspect(was.State) && observed.receivedOnce(claim.name)
			doubted := claim.state == swim.Dead && now.State == swim.Suspect && n.without&swim.Verification == 0
			ignored = now.Incarnation < claim.incarnation || aliveOrSuspect(now.State) && now.Incarnation == claim.incarnation && !doubted || leftAsDead
			if doubted {
				was.doubted = max(was.doubted, claim.incarnation)
			}
		}
		if ignored {
			c.sim.violate(n, claim.name, invPrecedence, "received %v %d, state is %v %d", claim.state, claim.incarnation, now.State, now.Incarnation)
		}
	}
	observed.receivedClaims = observed.receivedClaims[:0]
}

// receivedOnce reports whether the node has received exactly one claim about a
// member in this step.
func (st *nodeState) receivedOnce(name string) bool {
	count := 0
	for i := range st.receivedClaims {
		if st.receivedClaims[i].name == name {
			count++
		}
	}
	return count == 1
}

// checkRefutation checks the effect of a claim about the node itself. The claim
// is wrong if it says that the node is suspect, dead or left, or that the node
// has an incarnation that it has not reached. The node must refute a wrong
// claim with a higher incarnation.
func (c *checker) checkRefutation(n *Node, claim *receivedClaim) {
	self := n.machine.Self()
	if n.machine.HasLeft() || claim.state == swim.Alive && claim.addr != self.Addr {
		return // an alive claim with another address is about another process with the same name
	}
	if n.machine.HeldDown() && claim.state != swim.Alive && c.mayHoldDown(n) {
		return // the node refutes later, or else the cluster does not converge
	}
	if self.Incarnation < claim.incarnation || claim.state != swim.Alive && self.Incarnation == claim.incarnation {
		c.sim.violate(n, "", invRefute, "received that it is %v at %d, has %d", claim.state, claim.incarnation, self.Incarnation)
	}
}

// noteLeaves records the leave messages that the node has received in this
// step, and returns their members' names. It must be called before checkClaims,
// which clears the received claims.
func (c *checker) noteLeaves(n *Node) (names []string) {
	for i := range n.checked.receivedClaims {
		claim := &n.checked.receivedClaims[i]
		if row := n.checked.rows[claim.name]; row != nil && claim.state == swim.Left {
			row.leftIncarnation, row.leftAt = max(row.leftIncarnation, claim.incarnation), c.sim.now
			names = append(names, claim.name)
		}
	}
	return names
}

// checkNoSelfSend checks that the node sends nothing to itself.
func (c *checker) checkNoSelfSend(n *Node, out *swim.Output) {
	for _, packets := range [][]swim.Packet{out.Packets, out.Gossip} {
		for i := range packets {
			if n.isItself(&packets[i].To.Peer) {
				c.sim.violate(n, "", invNoSelfSend, "sends itself a packet")
			}
		}
	}
	for i := range out.PushPulls {
		if n.isItself(&out.PushPulls[i].Peer) {
			c.sim.violate(n, "", invNoSelfSend, "push/pull with itself")
		}
	}
}

// isItself reports whether a destination is the node itself. If processes with
// different names have used the node's address, it returns false, because the
// message may be meant for an earlier process.
func (n *Node) isItself(to *swim.Peer) bool {
	return to.Addr == n.currentHost().addr && !n.currentHost().reused
}
