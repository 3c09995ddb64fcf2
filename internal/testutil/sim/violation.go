package sim

import (
	"fmt"
	"strings"
	"time"
)

// Violation is the error for a violated invariant. The seed reproduces the run.
type Violation struct {
	Invariant *Invariant
	Seed      uint64
	At        time.Duration
	Node      string // the node that violates it; "" for the whole cluster
	About     string // the name of the other member that is involved, if any
	Text      string
	Trace     []string // the last steps of Node and About, if the run was traced
}

// Error returns a description with the trace.
func (v *Violation) Error() string {
	var b strings.Builder
	fmt.Fprintf(&b, "seed %d: %q violated", v.Seed, v.Invariant.Name)
	fmt.Fprintf(&b, " at %.6fs", v.At.Seconds())
	if v.Node != "" {
		fmt.Fprintf(&b, " by %s", v.Node)
	}
	if v.About != "" {
		fmt.Fprintf(&b, " about %s", v.About)
	}
	fmt.Fprintf(&b, ": %s\n  the invariant: %s", v.Text, v.Invariant.Text)
	for _, line := range v.Trace {
		b.WriteString("\n  ")
		b.WriteString(line)
	}
	return b.String()
}

// violation returns the violation that has stopped the simulation, or nil.
func (s *Sim) violation() error {
	if s.broken == nil {
		return nil
	}
	return s.broken
}

// violate records a violation by node n, which stops the simulation. Later
// violations are ignored, because they may be consequences of the first. member
// becomes Violation.About. The string is copied, because it may refer to the
// buffer of a packet.
func (s *Sim) violate(n *Node, member string, inv *Invariant, format string, args ...any) {
	if s.broken != nil || !s.checks(inv) {
		return
	}
	s.broken = &Violation{Invariant: inv, Seed: s.opt.Seed, At: s.now, About: strings.Clone(member), Text: fmt.Sprintf(format, args...)}
	if n != nil {
		s.broken.Node = n.String()
		n.trace("violates %q", inv.Name)
	}
}
