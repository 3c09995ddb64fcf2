package broadcast

// A member that was declared dead may only have stalled, or be unable to send. So it
// gets the application's broadcasts for GossipToTheDeadTime, as with
// hashicorp/memberlist. Package cluster repairs its own losses.

import (
	"slices"

	"github.com/memberlist/memberlist/internal/core/swim"
)

// copyToDead gives one dead member a copy of a send's first packet. That takes no
// transmission from the living, and none of their bandwidth during a backlog.
func (s *Sender) copyToDead(dead []swim.Target, msgs [][]byte) {
	if len(dead) > 0 && s.OverUDP && !s.isBehind {
		s.writeTo(dead[0], slices.DeleteFunc(slices.Clone(msgs), s.isLarge))
	}
}

// drainIfMute is the send of a node that gets such copies, and has lost all members
// itself. Any other lone node keeps its broadcasts. This one would collect those of
// the whole cluster, and replay them on its return.
func (s *Sender) drainIfMute(to swim.Receivers) {
	if to.IsMute && s.OverUDP && s.app != nil {
		s.app.beginSend()
		s.sendFrom(s.app, swim.Receivers{Members: slices.Repeat(to.Dead, maxPackets)[:maxPackets], Few: true})
		s.pacer.spend(s.sentAt, s.sent, false)
	}
}
