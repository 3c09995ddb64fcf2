package swim

import (
	"io"
	"slices"
	"time"

	"github.com/memberlist/memberlist/internal/core/wire"
)

// others are the other members of a scenario. By default they never reply. The
// keys of the maps are results of peerText.
type others struct {
	answering []string           // they ack pings, help with indirect ones, and agree to watches
	dials     map[string]Outcome // of stream pings; without an entry, these never end
	pings     map[string]uint32  // the latest sequence numbers
	watches   map[string]uint32
}

func newOthers() others {
	return others{dials: map[string]Outcome{}, pings: map[string]uint32{}, watches: map[string]uint32{}}
}

var outcomesByName = map[string]Outcome{"yes": Answered, "no": NoAnswer, "refused": Refused, "closed": Closed, "accepted": Accepted, "failed": Failed}

// doOthers runs a command for something that other members do.
func (s *scenario) doOthers(w *command) bool {
	m := s.m
	switch w.word(0) {
	case "answering": // answering b c: from now on, exactly these members reply to packets
		s.others.answering = w.words[1:]
	case "dials": // dials b=refused c=yes: from now on, these are the outcomes of stream pings
		clear(s.others.dials)
		for name, outcome := range w.set {
			s.others.dials[name] = outcomesByName[outcome]
		}
	case "pinged-by", "goodbye-from":
		from := addrOf(numberOf(w.word(1)))
		ping := pingFrom(w.word(1), from)
		ping.Node = "a"
		if w.has("goodbye-from") {
			ping.Watch, ping.SeqNo = true, wire.GoodbyeSeq
		}
		m.Ping(m.now, Arrival{Addr: from}, &ping, nil)
	case "stream-pinged-by":
		m.StreamPinged(m.now, Peer{Name: w.word(1), Addr: addrOf(numberOf(w.word(1)))})
	case "periodic": // periodic ok|failed: a periodic push/pull has ended
		m.PushPullDone(m.now, PushPull{Purpose: Routine}, 0, map[string]error{"failed": io.EOF}[w.word(1)])
	case "repaired": // repaired 100ms: a repair has ended, at that cost
		cost, err := time.ParseDuration(w.word(1))
		if err != nil {
			w.Fatal(err)
		}
		m.RepairDone(m.now, cost)
	case "reconnected": // reconnected b [failed|other-cluster]: the push/pull of a reconnect has ended
		err := map[string]error{"failed": io.EOF, "other-cluster": ErrOtherCluster}[w.words[len(w.words)-1]]
		m.PushPullDone(m.now, PushPull{Name: w.word(1), Addr: addrOf(numberOf(w.word(1))), Purpose: Reconnect}, 0, err)
	default:
		return false
	}
	return true
}

// reply lets the other members reply to an output, without any delay.
func (s *scenario) reply(out *Output) {
	m, o := s.m, &s.others
	var replies []func()
	for _, p := range out.Packets {
		for _, msg := range [][]byte{p.Body, p.Extra} {
			if reply := s.replyTo(peerText(p.To.Peer), msg); reply != nil {
				replies = append(replies, reply)
			}
		}
	}
	for _, p := range out.StreamPings {
		o.pings[peerText(p.Peer)] = p.Seq
		if outcome, ok := o.dials[peerText(p.Peer)]; ok {
			replies = append(replies, func() { m.StreamPingDone(m.now, p.Seq, outcome) })
		}
	}
	for _, w := range out.Watches {
		o.watches[peerText(w.Peer)] = w.Seq
		if o.answers(peerText(w.Peer)) {
			replies = append(replies, func() { m.WatchOpened(m.now, w.Seq) })
		}
	}
	for _, reply := range replies {
		reply()
		s.print()
	}
}

// replyTo returns the input with which a member replies to a message, or nil.
func (s *scenario) replyTo(to string, msg []byte) func() {
	m, o := s.m, &s.others
	var ping wire.Ping
	var indirect wire.IndirectPing
	switch {
	case len(msg) == 0:
	case wire.Type(msg[0]) == wire.TypePing && ping.Decode(msg[1:]) == nil:
		o.pings[to] = ping.SeqNo
		if o.answers(to) {
			return func() { m.Ack(m.now, &wire.Ack{SeqNo: ping.SeqNo, Watch: ping.Watch}) }
		}
	case wire.Type(msg[0]) == wire.TypeIndirectPing && indirect.Decode(msg[1:]) == nil && o.answers(to):
		if o.answers(peerText(Peer{Name: indirect.Node, Addr: m.params.address(indirect.Target, indirect.Port)})) {
			return func() { m.Ack(m.now, &wire.Ack{SeqNo: indirect.SeqNo}) }
		}
		if indirect.Nack {
			return func() { m.Nack(m.now, &wire.Nack{SeqNo: indirect.SeqNo}) }
		}
	}
	return nil
}

func (o *others) answers(peer string) bool { return slices.Contains(o.answering, peer) }
