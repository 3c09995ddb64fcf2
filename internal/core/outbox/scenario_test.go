package outbox

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/core/swim"
	"github.com/memberlist/memberlist/internal/testutil/script"
)

// TestScenarios runs the scenarios in testdata. The members are letters. A message
// is written as key=version, and has 100 bytes unless a size follows; 1,000 fit into
// a packet. The output has the time, and what the machine asks for.
func TestScenarios(t *testing.T) {
	script.Run(t, func(t *testing.T, output io.Writer) script.Player { return (&scenario{T: t, output: output}).do })
}

// scenario is a machine that is controlled by text commands.
type scenario struct {
	*testing.T
	output io.Writer
	process
}

// process is one run of the node.
type process struct {
	m          *Machine
	begun, now time.Time
	ring       swim.Ring
	queued     int               // length of the gossip queue
	inFlight   map[string]Bundle // by receiver
	flushed    Seq
}

// do runs a command, and the ticks that are then due.
func (s *scenario) do(words []string) {
	verb, args := words[0], words[1:]
	if !s.changeNode(verb, args) && !s.add(verb, args) && !s.answer(verb, args) && !s.show(verb) {
		s.Fatalf("unknown command %q", verb)
	}
	s.runUntil(s.now)
}

// changeNode runs the commands that change the time or the members.
func (s *scenario) changeNode(verb string, args []string) bool {
	switch verb {
	case "start": // TIMEOUT [MEMBER...]: the node has known these for long
		now := time.Unix(1e9, 0)
		s.process = process{m: New(s.duration(args[0]), 1000), begun: now, now: now, inFlight: make(map[string]Bundle)}
		if len(args) > 1 {
			s.ring.Seats = seatsOf(args[1:])
			s.m.MembersChanged(now.Add(-time.Hour), len(s.ring.Seats))
		}
	case "wait": // DURATION
		s.runUntil(s.now.Add(s.duration(args[0])))
	case "ring": // MEMBER...: a suspect ends with ?, each ' is a new incarnation, and @ precedes another zone
		s.ring.Seats = seatsOf(args)
		s.m.MembersChanged(s.now, len(args))
	case "prefer": // MEMBER
		s.ring.Preferred = seatsOf(args)
		s.m.MembersChanged(s.now, len(s.ring.Seats)+1)
	case "queued": // NUMBER: of messages in the gossip queue
		s.queued = s.number(args[0])
	case "cut-off":
		s.m.IsCutOff = true
	case "flush":
		s.flushed = s.m.Flush()
	default:
		return false
	}
	return true
}

func seatsOf(members []string) (seats []swim.Seat) {
	for _, text := range members {
		_, zone, _ := strings.Cut(text, "@")
		seats = append(seats, swim.Seat{
			Identity: &swim.Identity{Name: text[:1]}, Incarnation: uint32(strings.Count(text, "'")), IsSuspect: strings.HasSuffix(text, "?"),
			Zone: zone,
		})
	}
	return seats
}

// add runs "put MESSAGE [SIZE]" and "forward MESSAGE [SIZE]". "direct" is a put that takes
// the direct route, and "hot" is a put of a hot key.
func (s *scenario) add(verb string, args []string) bool {
	if !slices.Contains([]string{"put", "forward", "direct", "hot"}, verb) {
		return false
	}
	key, _, _ := strings.Cut(args[0], "=")
	body := make([]byte, s.number(append(args, "100")[1]))
	copy(body, args[0])
	msg := Message{Key: key, Body: body, IsOwn: verb != "forward", IsDirect: verb == "direct", IsHot: verb == "hot"}
	switch gossip, err := s.m.Add(s.now, msg, s.queued); {
	case err != nil:
		s.print("%s: %v", args[0], err)
	case gossip:
		s.print("gossip %s", args[0])
	}
	return true
}

// answer runs the commands that end the bundles of some members.
func (s *scenario) answer(verb string, members []string) bool {
	role, isAnswer := map[string]Role{"forwards": Forwards, "receives": Receives, "plain": Plain}[verb]
	if !isAnswer && verb != "fails" {
		return false
	}
	for _, name := range members {
		b, ok := s.inFlight[name]
		if !ok {
			s.Fatalf("%s has no bundle", name)
		}
		if delete(s.inFlight, name); isAnswer {
			s.m.Answered(s.now, b, role)
		} else {
			s.m.Failed(s.now, b)
		}
		s.runUntil(s.now)
	}
	return true
}

// show runs the commands that only print.
func (s *scenario) show(verb string) bool {
	switch verb {
	case "status":
		timer := "no timer"
		if at, ok := s.m.Deadline(); ok {
			timer = fmt.Sprint("timer at ", at.Sub(s.begun))
		}
		s.print("%d wait for %s, %d own bytes, %s", s.m.Len(), cmp.Or(s.m.Slowest(), "nobody"), s.m.OwnBytes(), timer)
	case "transmissions":
		s.print("RetransmitMult 4 becomes %d, and 1 becomes %d", s.m.RetransmitMult(4), s.m.RetransmitMult(1))
	case "safety":
		s.print("saved: %t, acked: %t, unsaved write: %s, Put acked: %s",
			s.m.IsSaved(s.flushed), s.m.IsAcked(s.flushed), s.time(s.m.UnsavedAt(s.flushed)), s.time(s.m.PutAckedAt()))
	case "needs-state":
		s.print("needs the state: %t", s.m.NeedsState(s.flushed, false))
	default:
		return false
	}
	return true
}

// runUntil calls Tick at each deadline.
func (s *scenario) runUntil(end time.Time) {
	for at, ok := s.m.Deadline(); ok && !at.After(end); at, ok = s.m.Deadline() {
		if at.After(s.now) {
			s.now = at
		}
		s.tick()
	}
	s.now = end
}

func (s *scenario) tick() {
	out := s.m.Tick(s.now, s.ring)
	for _, msg := range out.Gossip {
		s.print("gossip %s", textOf(msg.Body))
	}
	if out.Expired > 0 {
		s.print("%d expired", out.Expired)
	}
	for _, b := range out.Packets {
		s.print("in packets to %s: %s", b.To.Name, textsOf(b))
	}
	for _, b := range out.Bundles {
		s.inFlight[b.To.Name] = b
		s.print("to %s: %s", b.To.Name, textsOf(b))
	}
}

func textsOf(b Bundle) string {
	var texts []string
	for _, body := range b.Bodies {
		texts = append(texts, textOf(body))
	}
	return strings.Join(texts, " ")
}

func textOf(body []byte) string {
	text, _, _ := strings.Cut(string(body[:min(len(body), 20)]), "\x00")
	return text
}

func (s *scenario) print(format string, args ...any) {
	fmt.Fprintf(s.output, "%v: %s\n", s.now.Sub(s.begun), fmt.Sprintf(format, args...))
}

func (s *scenario) time(at time.Time) string {
	if at.IsZero() {
		return "none"
	}
	return at.Sub(s.begun).String()
}

func (s *scenario) duration(text string) time.Duration {
	d, err := time.ParseDuration(text)
	if err != nil {
		s.Fatal(err)
	}
	return d
}

func (s *scenario) number(text string) int {
	n, err := strconv.ParseInt(text, 0, 0)
	if err != nil {
		s.Fatal(err)
	}
	return int(n)
}
