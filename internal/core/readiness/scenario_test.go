package readiness

import (
	"errors"
	"fmt"
	"io"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/testutil/script"
)

// TestScenarios runs the scenarios in testdata. The nodes are letters, and the
// machine is that of node a. A capital letter is a node's IPv6 address. The output
// has the time, and what the machine asks for or changes.
func TestScenarios(t *testing.T) {
	script.Run(t, func(t *testing.T, output io.Writer) script.Player { return (&scenario{T: t, output: output}).do })
}

// scenario is a machine that is controlled by text commands.
type scenario struct {
	*testing.T
	output io.Writer
	process
}

// process is one run of node a.
type process struct {
	m                *Machine
	begun, now       time.Time
	facts            Facts
	members          []Peer
	seeds            []Seed
	transfers        map[string]*Transfer
	answers          map[netip.AddrPort]Answer // given at once; the other questions stay open
	open             []Peer                    // the open questions
	acks             map[netip.AddrPort]bool   // whether it answers pings
	failures         map[netip.AddrPort]int    // number of questions that fail before answers applies
	questions, pings int                       // since the latest command "count"
	shown            string                    // the latest verdict in the output
}

// peerOf returns the peer that a letter stands for.
func peerOf(name string) Peer {
	if name[0] < 'a' {
		return Peer{Addr: netip.AddrPortFrom(netip.AddrFrom16([16]byte{0: 0xfd, 15: name[0]}), 1)}
	}
	return Peer{Addr: netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 0, 0, name[0] - 'a' + 1}), 1)}
}

// seedOf returns a seed with an address for each letter. One that ends with ? does
// not exist, the lookup of one that ends with ! fails, and that of one that ends with
// ... has not ended. One that ends with = is a host name that resolves.
func seedOf(text string) Seed {
	switch {
	case strings.HasSuffix(text, "?"):
		return Seed{Text: text, Err: errors.New("no such host"), IsNotFound: true}
	case strings.HasSuffix(text, "!"):
		return Seed{Text: text, Err: errors.New("server misbehaving")}
	case strings.HasSuffix(text, "..."):
		return Seed{Text: text}
	}
	letters, isHostName := strings.CutSuffix(text, "=")
	seed := Seed{Text: text, IsHostName: isHostName}
	for _, p := range peersOf(strings.Split(letters, "")) {
		seed.Addrs = append(seed.Addrs, p.Addr)
	}
	return seed
}

func peersOf(names []string) (peers []Peer) {
	for _, name := range names {
		peers = append(peers, peerOf(name))
	}
	return peers
}

// print adds a line to the output, with letters in place of addresses.
func (s *scenario) print(format string, args ...any) {
	line := fmt.Sprintf(format, args...)
	for name := 'a'; name <= 'z'; name++ {
		for _, name := range []string{string(name), strings.ToUpper(string(name))} {
			line = strings.ReplaceAll(line, peerOf(name).Addr.String(), name)
		}
	}
	fmt.Fprintf(s.output, "%v: %s\n", s.now.Sub(s.begun), line)
}

func (s *scenario) duration(text string) time.Duration {
	d, err := time.ParseDuration(text)
	if err != nil {
		s.Fatal(err)
	}
	return d
}

// do runs a command, and reviews the verdict.
func (s *scenario) do(words []string) {
	verb, args := words[0], words[1:]
	if !s.changeNode(verb, args) && !s.attempt(verb, args) && !s.transfer(verb, args) && !s.survey(verb, args) {
		s.Fatalf("unknown command %q", verb)
	}
	s.review()
}

// changeNode runs the commands that change the time or the facts.
func (s *scenario) changeNode(verb string, args []string) bool {
	f := &s.facts
	switch verb {
	case "start": // [strict | cautious] [no-delegate] [has-run]
		now := time.Unix(1e9, 0)
		s.process = process{
			m: New(now, slices.Contains(args, "strict")), begun: now, now: now,
			transfers: make(map[string]*Transfer), answers: make(map[netip.AddrPort]Answer),
			acks: make(map[netip.AddrPort]bool), failures: make(map[netip.AddrPort]int),
		}
		*f = Facts{Since: now, Received: now, Self: peerOf("a").Addr, NeedsState: !slices.Contains(args, "no-delegate")}
		f.IsCautious, f.HasRun = slices.Contains(args, "cautious"), slices.Contains(args, "has-run")
		f.Members = func() []Peer { return s.members }
		f.Seeds = func() []Seed { return s.seeds }
	case "wait": // DURATION
		end := s.now.Add(s.duration(args[0]))
		for due := s.m.Deadline(); !due.IsZero() && due.Before(end); due = s.m.Deadline() {
			s.now = due
			s.review()
		}
		s.now = end
	case "members": // NODE...: these are added
		s.members = append(s.members, peersOf(args)...)
		f.Others, f.Version, f.HadMembers, f.Received = len(s.members), f.Version+1, true, s.now
	case "fails", "leaves": // NODE
		s.members = slices.DeleteFunc(s.members, func(p Peer) bool { return p == peerOf(args[0]) })
		f.Others, f.Version = len(s.members), f.Version+1
		s.m.Departed(s.now, peerOf(args[0]).Addr, verb == "leaves")
	case "mistaken": // a ping for another node arrives
		s.m.Mistaken(s.now)
	case "pinged":
		s.m.Reached()
		f.Received = s.now
	case "leave", "rejoin":
		f.Left, f.Since = verb == "leave", s.now
	case "shutdown":
		f.Stopped = true
	case "source": // pending, fails or answers
		f.Source = map[string]Source{
			"pending": {Due: s.now.Add(30 * time.Second), Failure: errors.New("no answer yet")},
			"fails":   {Err: errors.New("API error"), Failure: errors.New("API error"), Unknown: errors.New("API error")},
		}[args[0]]
	default:
		return false
	}
	return true
}

// attempt runs the commands of the attempts to join.
func (s *scenario) attempt(verb string, args []string) bool {
	isDoubtful := slices.Contains(args, "doubtful")
	switch verb {
	case "join": // SEED... [doubtful]: an attempt begins, and resolves these seeds
		s.m.BeginAttempt(s.now)
		s.seeds = nil
		for _, text := range slices.DeleteFunc(args, func(arg string) bool { return arg == "doubtful" }) {
			s.seeds = append(s.seeds, seedOf(text))
		}
		s.m.EndLookups(s.now, isDoubtful)
	case "lookup": // an attempt begins, and does not resolve its seeds
		s.m.BeginAttempt(s.now)
	case "resolved": // the lookups of that attempt end
		s.m.EndLookups(s.now, false)
	case "source-failed": // [doubtful]
		s.m.SourceFailed(isDoubtful)
	case "still-runs": // SEED
		s.m.StillRuns(s.now, peerOf(args[0]).Addr)
	case "outdate": // SEED...: an attempt for these, which has begun a second ago, ends
		s.m.OutdateRefusals(s.now.Add(-time.Second), func(text string) bool { return slices.Contains(args, text) })
	case "timed-out": // TIMEOUT
		s.print("timed out: %v", s.m.Verdict().TimedOut(s.begun, s.now, s.duration(args[0])))
	case "times-out": // TIMEOUT: that of the program has passed
		s.m.TimeOut(s.duration(args[0]))
	case "tried": // [doubtful]: the attempt ends
		s.m.EndAttempt(isDoubtful)
	case "refuses": // SEED
		s.m.Refused(s.now, args[0], peerOf(args[0]).Addr, errors.New("wrong key"))
	case "accepts": // SEED
		s.m.Accepted(peerOf(args[0]).Addr)
	case "no-seeds":
		s.m.NoSeeds()
	default:
		return false
	}
	return true
}

// transfer runs the commands of the push/pull with a node.
func (s *scenario) transfer(verb string, args []string) bool {
	if !slices.Contains([]string{"connected", "arriving", "received", "merged", "failed", "interrupted"}, verb) {
		return false
	}
	name := args[0]
	t, isOpen := s.transfers[name]
	if !isOpen {
		t = s.m.BeginTransfer(!slices.Contains(args, "periodic"))
		s.transfers[name] = t
	}
	switch {
	case t == nil:
		s.print("does not wait for %s", name)
		delete(s.transfers, name)
	case verb == "connected":
		s.m.Connected(t, peerOf(name).Addr)
	case verb == "arriving":
		s.m.Arriving(t)
	case verb == "received": // NODE [join] [holder]
		s.m.Arriving(t)
		s.m.Received(t, slices.Contains(args, "join"), slices.Contains(args, "holder"))
	default:
		if verb == "interrupted" {
			s.m.Interrupted(s.now, peerOf(name).Addr, errors.New("reset"))
		}
		s.m.EndTransfer(t, verb == "merged")
		delete(s.transfers, name)
	}
	return true
}

var holdings = []string{Silent: "silent", Refuses: "refuses", Self: "self", Lacks: "lacks", Expects: "expects", Holds: "holds"}

// survey runs the commands of questions and loads.
func (s *scenario) survey(verb string, args []string) bool {
	switch verb {
	case "says": // HOLDING NODE...: their answer from now on. "founded" is "holds", for a cluster that is founded now.
		// "stranger" is "lacks", by a node that is no member.
		a := Answer{Holding: Holds, Founded: s.now}
		if args[0] == "stranger" {
			a = Answer{Holding: Lacks, IsStranger: true}
		} else if args[0] != "founded" {
			a = Answer{Holding: Holding(slices.Index(holdings, args[0]))}
		}
		for _, p := range peersOf(args[1:]) {
			s.answers[p.Addr] = a
		}
	case "acks", "acks-not": // NODE...: whether they answer pings from now on
		for _, p := range peersOf(args) {
			s.acks[p.Addr] = verb == "acks"
		}
	case "fails-once": // NODE...: one more of its next questions is refused
		for _, p := range peersOf(args) {
			s.failures[p.Addr]++
		}
	case "count":
		s.print("%d questions and %d pings", s.questions, s.pings)
		s.questions, s.pings = 0, 0
	case "hangs": // NODE: its questions stay open from now on
		delete(s.answers, peerOf(args[0]).Addr)
	case "introduced": // NODE
		s.m.Introduced(peerOf(args[0]))
	case "loaded": // NODE [ERROR]
		var err error
		if len(args) > 1 {
			err = errors.New(args[1])
		}
		s.m.Loaded(s.now, peerOf(args[0]), err)
	case "asked":
		a := s.m.Answer(s.now)
		s.print("answers: %s", holdings[a.Holding])
		if !a.Founded.IsZero() {
			s.print("answers: founded at %v", a.Founded.Sub(s.begun))
		}
	default:
		return false
	}
	return true
}

// review reviews the verdict, and passes the answers that are known. It shows only
// the questions that stay open, because the others are repeated many times.
func (s *scenario) review() {
	out := s.m.Review(s.now, s.facts)
	for _, p := range out.Ask {
		if p.JoinsFirst {
			s.print("join %v", p.Peer)
		}
		if _, isKnown := s.answers[p.Addr]; !isKnown {
			s.print("ask %v", p.Peer)
		}
		s.open = append(s.open, p.Peer)
	}
	if out.Load != nil {
		s.print("load from %v", out.Load)
	}
	s.questions, s.pings = s.questions+len(out.Ask), s.pings+len(out.Ping)
	for _, p := range out.Ping {
		if s.acks[p.Addr] {
			s.m.Acked(p.Addr)
		}
	}
	if out.HasFounded {
		s.print("found the cluster")
	}
	i := slices.IndexFunc(s.open, func(p Peer) bool { _, isKnown := s.answers[p.Addr]; return isKnown })
	if i < 0 {
		s.showVerdict()
		return
	}
	addr := s.open[i].Addr
	s.open = slices.Delete(s.open, i, i+1)
	answer := s.answers[addr]
	if s.failures[addr] > 0 {
		s.failures[addr]--
		answer = Answer{Holding: Refuses}
	}
	s.m.Answered(s.now, addr, answer)
	s.review()
}

func (s *scenario) showVerdict() {
	v := s.m.Verdict()
	text := []string{Joining: "joining", Loading: "loading", Ready: "ready", Left: "left", Stopped: "stopped"}[v.State]
	for _, flag := range []struct {
		text  string
		isSet bool
	}{
		{"stuck", v.IsStuck}, {"kept out", v.IsKeptOut}, {"has the state", v.HasState && !v.Ready()},
		{"may be first", v.MayBeFirst && !v.HasState}, {"may not be first", !v.MayBeFirst && v.HasState}, {"founded", !v.Founded.IsZero()},
	} {
		if flag.isSet {
			text += ", " + flag.text
		}
	}
	if v.Reason != nil {
		text += ": " + v.Reason.Error()
	}
	if text != s.shown {
		s.shown = text
		s.print("%s", text)
	}
}
