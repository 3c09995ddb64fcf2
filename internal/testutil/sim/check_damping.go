package sim

import (
	"github.com/memberlist/memberlist/internal/core/swim"
)

// failures are the failures of one member, as one node has seen them.
type failures struct {
	falseAlarm bool // the node may have considered the member suspect or dead although it was alive
}

// note records an event about the member.
func (f *failures) note(e *swim.Event) {
	if e.Kind == swim.Recovered || e.Kind == swim.Departed && e.Member.State == swim.Dead {
		f.falseAlarm = true // if the member returns, it was a false alarm
	}
}

// mayBeSuppressed reports whether flap damping may suppress a member: the node
// then treats it as dead until it has answered pings for some time.
func (c *checker) mayBeSuppressed(n *Node, name string) bool {
	row := n.checked.rows[name]
	return c.sim.opt.Settings.follows(n.index, swim.FlapDamping) && row != nil && row.failures.falseAlarm
}

// longestTest is the maximum number of probe intervals until a member that is
// back has passed the test that must precede its return.
const longestTest = 12

// maxHoldDown is the maximum hold-down, in probe intervals. The hold-down is a
// delay: a node whose link had failed waits for some time before it refutes
// that it is dead.
const maxHoldDown = 30

// mayHoldDown reports whether a node may delay the refutation of its death. It
// may do so shortly after a silence, which is a long time without received
// messages.
func (c *checker) mayHoldDown(n *Node) bool {
	set, silenceEnd := &c.sim.opt.Settings, n.checked.silenceEnd
	return set.follows(n.index, swim.HoldDown) && silenceEnd > 0 && c.sim.now-silenceEnd <= (maxHoldDown+1)*set.ProbeInterval
}
