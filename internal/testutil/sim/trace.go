package sim

import (
	"fmt"
	"strings"

	"github.com/memberlist/memberlist/internal/core/swim"
	"github.com/memberlist/memberlist/internal/core/wire"
)

// trace writes a line about the node to the trace, if the node is traced.
func (n *Node) trace(format string, args ...any) {
	if n.sim.opt.Trace == nil || !n.sim.watched(n) {
		return
	}
	n.sim.opt.Trace(fmt.Sprintf("%12.6fs  %v %s", n.sim.now.Seconds(), n, fmt.Sprintf(format, args...)))
}

// watched reports whether the node is traced.
func (s *Sim) watched(n *Node) bool { return s.opt.Watch == nil || s.opt.Watch(n.Name) }

// tracePacket traces a packet that the node sends.
func (n *Node) tracePacket(arrow string, hostNum int, msgs [][]byte) {
	if n.sim.opt.Trace == nil || !n.sim.watched(n) {
		return
	}
	words := make([]string, len(msgs))
	for i, m := range msgs {
		words[i] = messageText(wire.Type(m[0]), m[1:])
	}
	n.trace("%s %s: %s", arrow, n.sim.nameAt(hostNum), strings.Join(words, ", "))
}

// traceMessages traces a packet that the node has received.
func (n *Node) traceMessages(hostNum int, msgs []wire.Message) {
	if n.sim.opt.Trace == nil || !n.sim.watched(n) {
		return
	}
	words := make([]string, len(msgs))
	for i, m := range msgs {
		words[i] = messageText(m.Type, m.Body)
	}
	n.trace("← %s: %s", n.sim.nameAt(hostNum), strings.Join(words, ", "))
}

// nameAt returns the name of the node that runs on a host.
func (s *Sim) nameAt(hostNum int) string {
	if hostNum < 0 {
		return "nowhere"
	}
	if n := s.hosts[hostNum].node; n != nil {
		return n.String()
	}
	return s.hosts[hostNum].addr.String()
}

// traceEvent traces a membership event of the node.
func (n *Node) traceEvent(x *swim.Event) {
	if n.sim.opt.Trace == nil || !n.sim.watched(n) {
		return
	}
	text := fmt.Sprintf("! %v %s %d %v", x.Kind, x.Member.Name, x.Member.Incarnation, x.Member.State)
	if x.From != "" {
		text += " from " + x.From
	}
	n.trace("%s", text)
}

// messageText describes a message for the trace.
func messageText(t wire.Type, body []byte) string {
	var err error
	var text string
	switch t {
	case wire.TypePing:
		var m wire.Ping
		err = m.Decode(body)
		text = fmt.Sprintf("ping %d %s", m.SeqNo, m.Node)
	case wire.TypeIndirectPing:
		var m wire.IndirectPing
		err = m.Decode(body)
		text = fmt.Sprintf("ping-req %d %s", m.SeqNo, m.Node)
	case wire.TypeAck:
		var m wire.Ack
		err = m.Decode(body)
		text = fmt.Sprintf("ack %d", m.SeqNo)
	case wire.TypeNack:
		var m wire.Nack
		err = m.Decode(body)
		text = fmt.Sprintf("nack %d", m.SeqNo)
	case wire.TypeAlive:
		var m wire.Alive
		err = m.Decode(body)
		text = fmt.Sprintf("alive %s %d %v", m.Node, m.Incarnation, m.Addr)
	case wire.TypeSuspect:
		var m wire.Suspect
		err = m.Decode(body)
		text = fmt.Sprintf("suspect %s %d (from %s)", m.Node, m.Incarnation, m.From)
	case wire.TypeDead:
		var m wire.Dead
		err = m.Decode(body)
		text = fmt.Sprintf("dead %s %d (from %s)", m.Node, m.Incarnation, m.From)
	default:
		text = fmt.Sprintf("%v of %d bytes", t, len(body))
	}
	if err != nil {
		return fmt.Sprintf("%v that cannot be read", t)
	}
	return text
}
