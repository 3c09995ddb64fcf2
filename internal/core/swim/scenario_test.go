package swim

import (
	"encoding/binary"
	"fmt"
	"io"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/core/wire"
	"github.com/memberlist/memberlist/internal/testutil/script"
)

// TestScenarios runs the scenarios in testdata. The machine is always that of
// node a.
func TestScenarios(t *testing.T) {
	script.Run(t, func(t *testing.T, output io.Writer) script.Player {
		s := &scenario{TB: t}
		return func(words []string) {
			s.do(strings.Join(words, " "))
			fmt.Fprint(output, &s.output)
			s.output.Reset()
		}
	})
}

// scenario is a machine that is controlled by text commands.
type scenario struct {
	testing.TB
	m             *testMachine
	gossip        bool // the output contains packets that have only broadcasts
	began         time.Time
	output        strings.Builder
	others        others
	lastBroadcast time.Time // of the application
}

// command is one line of a scenario: a verb, arguments, and key=value pairs.
type command struct {
	testing.TB
	words []string          // the verb and the arguments
	set   map[string]string // the key=value pairs
}

// word returns a word of the command. The verb is word 0.
func (w *command) word(i int) string {
	if i >= len(w.words) {
		w.Fatalf("missing argument: %v", w.words)
	}
	return w.words[i]
}

// number returns a word of the command that is a number.
func (w *command) number(i int) uint32 {
	n, err := strconv.ParseUint(w.word(i), 10, 32)
	if err != nil {
		w.Fatalf("%v: %v", w.words, err)
	}
	return uint32(n)
}

// seq returns the first argument as a sequence number. It may be a key of latest.
func (w *command) seq(latest map[string]uint32) uint32 {
	w.Helper()
	if seq, ok := latest[w.word(1)]; ok {
		return seq
	}
	return w.number(1)
}

// has reports whether the command contains a word.
func (w *command) has(word string) bool { return slices.Contains(w.words, word) }

// do runs one command and adds the output of the machine to s.output.
func (s *scenario) do(line string) {
	w := &command{TB: s.TB, set: map[string]string{}}
	for f := range strings.FieldsSeq(line) {
		if k, v, ok := strings.Cut(f, "="); ok {
			w.set[k] = v
		} else {
			w.words = append(w.words, f)
		}
	}
	if w.word(0) == "start" {
		s.start(w)
		return
	}
	if s.m == nil {
		s.start(&command{TB: s.TB}) // with the default settings
	}
	if !s.doClaim(w) && !s.doCall(w) && !s.doPacket(w) && !s.doOthers(w) {
		s.Fatalf("unknown command %q", line)
	}
	s.print()
}

// doAll runs commands that are separated by semicolons.
func (s *scenario) doAll(commands string) {
	for line := range strings.SplitSeq(commands, ";") {
		s.do(line)
	}
}

// start starts a new machine. Arguments change its settings. For example,
// "start stream reclaim-after=10s" sets ProbeByStream and DeadNodeReclaimTime.
func (s *scenario) start(w *command) {
	s.m = newTestMachine(s.TB, func(p *Params) {
		p.ProbeByStream = w.has("stream")
		if w.has("watches") {
			p.Watches = WatchToDeclare
		}
		if w.has("classic") { // only SWIM and Lifeguard
			p.Without = NonPaperRules
		}
		if !w.has("sweep") { // no sweeps while probes have no acks: they are many lines
			p.Without |= Sweep
		}
		if !w.has("schedule") { // no periodic push/pulls
			p.PushPullInterval = 0
		}
		if w.has("anti-entropy") { // requires an interval; this one is too long for periodic push/pulls
			p.PushPullInterval = 1000 * time.Hour
		}
		if !w.has("reconcile") {
			p.ReconcileTimeout = 0
		}
		if w.has("no-probes") {
			p.ProbeInterval = 0
		}
		if d, err := time.ParseDuration(w.set["reclaim-after"]); err == nil {
			p.DeadNodeReclaimTime = d
		}
		if w.has("watches-to-suspect") {
			p.Watches = WatchToSuspect
		}
		if w.has("no-gossip") {
			p.GossipInterval = 0
		}
		if w.has("no-helpers") {
			p.IndirectChecks = 0
		}
		if d, err := time.ParseDuration(w.set["probe-timeout"]); err == nil {
			p.ProbeTimeout = d
		}
		p.LastBroadcast = func() time.Time { return s.lastBroadcast }
		p.RepairsEachDeath = w.has("outbox")
		p.Zone = w.set["zone"]
		p.DisableStreamPings = w.has("no-stream-pings")
		p.Without |= rulesByName[w.set["without"]]
		p.HostTimeout, _ = time.ParseDuration(w.set["host-timeout"])
		p.MaxMembers, _ = strconv.Atoi(w.set["max-members"])
		p.MaxBroadcast, _ = strconv.Atoi(w.set["max-broadcast"])
	})
	s.began, s.gossip, s.others = s.m.now, w.has("gossip"), newOthers()
}

var rulesByName = map[string]Rule{
	"Buddy": Buddy, "Corroboration": Corroboration, "Verification": Verification, "Forward": Forward,
	"JoinExchanges": JoinExchanges, "HoldDown": HoldDown, "FlapDamping": FlapDamping, "Contradiction": Contradiction,
	"LeaveNotices": LeaveNotices, "Takeover": Takeover, "Separation": Separation,
}

// doClaim runs a command that lets the machine receive a claim about a member.
// It returns false for all other commands. doCall and doPacket work in the same
// way.
func (s *scenario) doClaim(w *command) bool {
	m := s.m
	switch w.word(0) {
	case "know": // know b c d: they are alive with incarnation 1
		m.addMembers(w.words[1:]...)
	case "alive": // alive b 2 [addr=…] [meta=…] [vsn=1,5,2,0,0,0] [via=c] [zone=…]: b is alive with incarnation 2
		a := w.alive()
		m.Alive(m.now, &a)
	case "suspect": // suspect b 2 from c [ended]: c is the accuser
		m.Suspect(m.now, &wire.Suspect{Node: w.word(1), Incarnation: w.number(2), From: w.word(4), Ended: w.has("ended")})
	case "dead": // dead b 2 from c [crashed] [silent]
		m.Dead(m.now, &wire.Dead{Node: w.word(1), Incarnation: w.number(2), From: w.word(4), Crashed: w.has("crashed"), Silent: w.has("silent")})
	case "row": // row alive b 2 [addr=…] [joining]: a push/pull, or the response to the first join, brings this row
		state := slices.Index([]string{"alive", "suspect", "dead", "left"}, w.word(1))
		w.words = w.words[1:] // the rest is like the command alive
		a := w.alive()
		row := wire.Row{Name: a.Node, Addr: a.Addr, Port: a.Port, Meta: a.Meta, Incarnation: a.Incarnation, State: state, Vsn: a.Vsn, Zone: a.Zone}
		if w.has("joining") {
			m.MergeJoinReply(m.now, addrOf(numberOf(row.Name)), []wire.Row{row}, true)
		} else {
			m.Merge(m.now, []wire.Row{row})
		}
	case "exchanged": // exchanged 3: an anti-entropy push/pull has brought three members
		m.PushPullDone(m.now, PushPull{Purpose: AntiEntropy}, int(w.number(1)), nil)
	default:
		return false
	}
	return true
}

// numberOf returns the number of a node's address (see addrOf): 1 for node a, 2
// for node b, and so on.
func numberOf(name string) int { return int(name[0]-'a') + 1 }

// alive returns the alive message that a command describes. The address follows
// from the name (see numberOf) unless the command contains one.
func (w *command) alive() wire.Alive {
	a := *aliveOf(w.word(1), numberOf(w.word(1)), w.number(2))
	if addr, ok := w.set["addr"]; ok {
		ap := netip.MustParseAddrPort(addr)
		a.Addr, a.Port = ap.Addr().AsSlice(), ap.Port()
	}
	if name, ok := w.set["via"]; ok {
		via := addrOf(numberOf(name))
		a.Via = binary.BigEndian.AppendUint16(via.Addr().AsSlice(), via.Port())
	}
	a.Zone = w.set["zone"]
	if meta, ok := w.set["meta"]; ok {
		a.Meta = []byte(meta)
	}
	if vsn, ok := w.set["vsn"]; ok { // the version bytes, see wire.Versions
		a.Vsn = nil
		for v := range strings.SplitSeq(vsn, ",") {
			n, _ := strconv.Atoi(v)
			a.Vsn = append(a.Vsn, byte(n))
		}
	}
	return a
}

// doCall runs a command for a call of the user, or for the passing of time.
func (s *scenario) doCall(w *command) bool {
	m := s.m
	switch w.word(0) {
	case "after": // after 500ms: time passes, and each timer runs when it is due
		d, err := time.ParseDuration(w.word(1))
		if err != nil {
			w.Fatal(err)
		}
		m.run(d, s.write)
	case "stall": // stall 1m: the process is paused, so timers run late
		d, _ := time.ParseDuration(w.word(1))
		m.advance(d)
		m.Tick(m.now)
	case "until-probe": // time passes until the next probe
		m.run(m.clock.time(m.probing.at).Sub(m.now), s.write)
	case "leave":
		fmt.Fprintf(&s.output, "wait: %v\n", m.Leave(m.now, nil, make(chan struct{})))
	case "rejoin":
		m.Rejoin(m.now)
	case "update":
		fmt.Fprintf(&s.output, "wait: %v\n", m.Update(m.now, []byte(w.word(1)), nil))
	case "remove":
		fmt.Fprintf(&s.output, "known: %v\n", m.ForceRemove(m.now, w.word(1)))
	case "user-ping":
		m.UserPing(m.now, Peer{Name: w.word(1), Addr: addrOf(numberOf(w.word(1)))}, nil)
	case "move": // move 10.0.0.9:7946
		m.Move(m.now, netip.MustParseAddrPort(w.word(1)))
	case "shutdown":
		fmt.Fprintf(&s.output, "sent: %v\n", m.SayGoodbye(m.now))
	case "ping-failed":
		m.PingFailed(m.now, w.word(1))
	case "broadcast": // the application's broadcast is sent
		s.lastBroadcast = m.now
	case "at-risk":
		if at := m.BroadcastAtRisk(); !at.IsZero() {
			fmt.Fprintf(&s.output, "at risk: %s\n", s.sinceStart(at))
		}
	case "members":
		s.members()
	case "status":
		s.status()
	case "evidence":
		fmt.Fprintln(&s.output, [...]string{StreamsEnded: "ended", Inconclusive: "inconclusive"}[m.WatchEvidence(w.word(1))])
	default:
		return false
	}
	return true
}

// members prints the table, ordered by name.
func (s *scenario) members() {
	all := slices.Collect(s.m.All)
	slices.SortFunc(all, func(a, b Member) int { return strings.Compare(a.Name, b.Name) })
	for _, x := range all {
		fmt.Fprintf(&s.output, "%s %v@%d %v since %v\n", x.Name, x.State, x.Incarnation, x.Addr, s.sinceStart(x.Since))
	}
	fmt.Fprintf(&s.output, "%d alive, health %d\n", s.m.NumAlive(), s.m.Health())
}

// status prints what the getters say besides the table.
func (s *scenario) status() {
	m := s.m
	fmt.Fprintf(&s.output, "failed %d, lost half %v, suppressed %d, held down %v, unanswered %d, pinged by %v\n",
		m.NumFailed(), m.LostHalf(), m.Suppressed(), m.HeldDown(), m.Unanswered(), m.PingedBy())
	for x := range m.Machine.Failed {
		fmt.Fprintf(&s.output, "%s is remembered\n", x.Name)
	}
}

// doPacket runs a command that lets the machine receive a ping, an ack or a
// nack. Pings have these options:
//
//   - source is the address from which the packet comes.
//   - name is the name of the node that is pinged.
//   - stated and by are the address and the name that the sender states as its
//     own.
//   - trusted means that the packet is authenticated.
//
// The name of a member stands for the sequence number of the latest ping or
// watch stream to it.
func (s *scenario) doPacket(w *command) bool {
	m := s.m
	from := Arrival{Authenticated: w.has("trusted")}
	if ap, err := netip.ParseAddrPort(w.set["source"]); err == nil {
		from.Addr = ap
	}
	var stated []byte
	var port uint16
	if ap, err := netip.ParseAddrPort(w.set["stated"]); err == nil {
		stated, port = ap.Addr().AsSlice(), ap.Port()
	}
	switch w.word(0) {
	case "ping": // ping 7 source=… [name=…] [stated=… by=…] [trusted]
		m.Ping(m.now, from, &wire.Ping{SeqNo: w.number(1), Node: w.set["name"], SourceAddr: stated, SourcePort: port, SourceNode: w.set["by"]}, nil)
	case "ping-for": // ping-for c 7 source=… [addr=…] [stated=… by=…] [nack] [trusted]: a request for an indirect ping of c
		target := addrOf(numberOf(w.word(1)))
		if addr, ok := w.set["addr"]; ok {
			target = netip.MustParseAddrPort(addr)
		}
		m.IndirectPing(m.now, from, &wire.IndirectPing{
			SeqNo: w.number(2), Node: w.word(1), Target: target.Addr().AsSlice(), Port: target.Port(), Nack: w.has("nack"),
			SourceAddr: stated, SourcePort: port, SourceNode: w.set["by"],
		})
	case "ack": // ack 7 [watch]: it agrees to a watch
		m.Ack(m.now, &wire.Ack{SeqNo: w.seq(s.others.pings), Watch: w.has("watch")})
	case "watch-opened":
		if !m.WatchOpened(m.now, w.seq(s.others.watches)) {
			s.output.WriteString("not wanted\n")
		}
	case "watch-ended": // watch-ended 7 broken|goodbye|declined
		m.WatchEnded(m.now, w.seq(s.others.watches), map[string]WatchEnd{"declined": WatchDeclined, "broken": WatchBroken, "goodbye": WatchClosed}[w.word(2)])
	case "nack":
		m.Nack(m.now, &wire.Nack{SeqNo: w.seq(s.others.pings)})
	case "stream-pinged": // stream-pinged 7 yes|no|refused: the outcome of stream ping 7
		m.StreamPingDone(m.now, w.seq(s.others.pings), outcomesByName[w.word(2)])
	default:
		return false
	}
	return true
}

// sinceStart formats a time relative to the start.
func (s *scenario) sinceStart(t time.Time) string {
	return t.Sub(s.began).Round(time.Millisecond).String()
}

// print prints the new output of the machine.
func (s *scenario) print() { s.write(s.m.takeOutput()) }

var purposeTexts = map[Purpose]string{
	Routine:     "push/pull",
	AntiEntropy: "push/pull (anti-entropy)",
	Repair:      "push/pull (repair)",
	Reconnect:   "push/pull (join)",
	Inquiry:     "push/pull (inquiry)",
}

// write adds an output of the machine to s.output, one line for each action,
// with the time. Then the other members reply.
func (s *scenario) write(out *Output) {
	defer s.reply(out)
	add := func(format string, args ...any) {
		fmt.Fprintf(&s.output, "%7s  %s\n", s.sinceStart(s.m.now), fmt.Sprintf(format, args...))
	}
	for _, p := range out.Packets {
		if p.Body == nil {
			if !s.gossip {
				continue
			}
			add("→ %s  new broadcasts: %s", peerText(p.To.Peer), s.messages(p.Broadcasts))
			continue
		}
		text := messageText(s, p.Body)
		if p.Extra != nil {
			text += " + " + messageText(s, p.Extra)
		}
		if p.NoPiggyback {
			text += " (no broadcasts)"
		}
		add("→ %s  %s", peerText(p.To.Peer), text)
	}
	for _, w := range out.Watches {
		add("→ %s  watch stream %d", peerText(w.Peer), w.Seq)
	}
	for _, seq := range out.Unwatches {
		add("close watch stream %d", seq)
	}
	for _, k := range out.StreamPings {
		add("→ %s  stream ping %d, until %s", peerText(k.Peer), k.Seq, s.sinceStart(k.Until))
	}
	for _, p := range out.Gossip {
		if !s.gossip {
			break
		}
		add("→ %s  gossip: %s", peerText(p.To.Peer), s.messages(p.Broadcasts))
	}
	if len(out.Done) > 0 { // the only channel in scenarios is that of Leave
		add("leave notice acknowledged")
	}
	for _, x := range out.PushPulls {
		add("↔ %s  %s", peerText(x.Peer), purposeTexts[x.Purpose])
	}
	for _, q := range out.Queued {
		add("broadcast  %s", messageText(s, q.Body))
	}
	for _, e := range out.Events {
		if text := eventText(e); text != "" {
			add("event      %s", text)
		}
	}
	for _, name := range out.Removed {
		add("gave up    %s", name)
	}
	if out.Dropped > 0 {
		add("dropped    %d broadcasts", out.Dropped)
	}
	for _, a := range out.Answers {
		add("answer     %v after %v", a.OK, a.RTT)
	}
}

// messages formats several messages.
func (s *scenario) messages(list [][]byte) string {
	texts := make([]string, len(list))
	for i, msg := range list {
		texts[i] = messageText(s, msg)
	}
	return strings.Join(texts, ", ")
}

// peerText returns the name of a peer. The address is added if it does not
// follow from the name (see numberOf).
func peerText(p Peer) string {
	if p.Name == "" {
		return p.Addr.String()
	}
	if p.Addr == addrOf(numberOf(p.Name)) {
		return p.Name
	}
	return p.Name + "(" + p.Addr.String() + ")"
}

// messageText decodes and formats a message.
func messageText(t testing.TB, msg []byte) string {
	var err error
	var text string
	switch body := msg[1:]; wire.Type(msg[0]) {
	case wire.TypePing:
		var x wire.Ping
		err = x.Decode(body)
		text = fmt.Sprintf("ping %d", x.SeqNo)
		if x.Watch {
			text += " watch?"
		}
	case wire.TypeIndirectPing:
		var x wire.IndirectPing
		err = x.Decode(body)
		text = fmt.Sprintf("indirect ping of %s %d", x.Node, x.SeqNo)
	case wire.TypeAck:
		var x wire.Ack
		err = x.Decode(body)
		text = fmt.Sprintf("ack %d", x.SeqNo)
	case wire.TypeNack:
		var x wire.Nack
		err = x.Decode(body)
		text = fmt.Sprintf("nack %d", x.SeqNo)
	case wire.TypeAlive:
		var x wire.Alive
		err = x.Decode(body)
		text = fmt.Sprintf("alive %s@%d", x.Node, x.Incarnation)
		if len(x.Meta) > 0 {
			text += fmt.Sprintf(" %q", x.Meta)
		}
	case wire.TypeSuspect:
		var x wire.Suspect
		err = x.Decode(body)
		text = fmt.Sprintf("suspect %s@%d from %s", x.Node, x.Incarnation, x.From)
		if x.Ended {
			text += ", ended"
		}
	case wire.TypeDead:
		var x wire.Dead
		err = x.Decode(body)
		text = fmt.Sprintf("dead %s@%d from %s", x.Node, x.Incarnation, x.From)
		if x.Crashed {
			text += ", crashed"
		}
		if x.Silent {
			text += ", silent"
		}
	}
	if err != nil || text == "" {
		t.Fatalf("message %x: %v", msg, err)
	}
	return text
}

// eventText formats an event. It returns "" for Pinged.
func eventText(e Event) string {
	switch e.Kind {
	case Departed:
		return fmt.Sprintf("%s departed: %v from %s, confirmations: %d", e.Member.Name, e.Member.State, e.From, e.Confirmations)
	case Suspected:
		return fmt.Sprintf("%s suspected by %s", e.Member.Name, e.From)
	case Confirmed:
		return fmt.Sprintf("%s suspected by %s, confirmations: %d", e.Member.Name, e.From, e.Confirmations)
	case Refuted:
		if e.From == "" {
			return "refuted an alive message"
		}
		return fmt.Sprintf("refuted a claim of %s", e.From)
	case Conflict:
		return fmt.Sprintf("%s is claimed by %v", e.Member.Name, e.Other.Addr)
	case Ignored: // only one of the two names is set
		return fmt.Sprintf("ignored a message about %s: %s", e.Member.Name+e.From, e.Reason)
	case HealthChanged:
		return fmt.Sprintf("health %d", e.Health)
	case ProbeDone:
		return fmt.Sprintf("probe of %s: ok %v after %v", e.Member.Name, e.OK, e.RTT)
	case WrongName:
		return fmt.Sprintf("ping for %s", e.From)
	case StreamOnly:
		return fmt.Sprintf("%s answers only by stream", e.Member.Name)
	case Suppressed:
		return fmt.Sprintf("%s is suppressed", e.Member.Name)
	case Pinged:
		return ""
	}
	return fmt.Sprintf("%s %v", e.Member.Name, e.Kind)
}
