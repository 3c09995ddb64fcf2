package sim

import (
	"github.com/memberlist/memberlist/internal/cluster/replica"
	"github.com/memberlist/memberlist/internal/core/swim"
	"github.com/memberlist/memberlist/internal/core/wire"
)

// hooks inject bugs into a simulation. Tests of this package use them to check
// that the invariants detect these bugs. Every field may have its zero value.
type hooks struct {
	params  func(n *Node, p *swim.Params)      // changes the parameters of a new node
	input   func(n *Node, msg any) (pass bool) // changes a received *wire.Alive, *wire.Suspect or *wire.Dead, or drops it by returning false
	rows    func(n *Node, rows []wire.Row)     // changes the rows of a received table before they are merged
	output  func(n *Node, out *swim.Output)    // changes what a node's swim.Machine requests
	replica func(o *replica.Options)           // changes the options of the shared data
	data    func(n *Node, out *replica.Output) // changes the output of the shared data
	receive func(n *Node, msg string) string   // changes a received message about shared data
	disk    func(records [][]byte) [][]byte    // changes the records on a disk
	budget  int                                // number of bytes by which packets may exceed PacketSize
	only    *Invariant                         // the only invariant to check, so that no other violation ends the run first; nil: all
}

// admits reports whether a node processes a received message. It returns false
// only if an injected bug drops the message.
func (s *Sim) admits(n *Node, msg any) bool {
	return s.hooks == nil || s.hooks.input == nil || s.hooks.input(n, msg)
}

// checks reports whether an invariant is checked.
func (s *Sim) checks(inv *Invariant) bool {
	return s.hooks == nil || s.hooks.only == nil || s.hooks.only == inv
}
