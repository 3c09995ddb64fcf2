package shards

import (
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/testutil/script"
)

// TestScenarios runs the scenarios in testdata. The commands are those of
// scenario.do, and the output is all that happens after the warm-up.
func TestScenarios(t *testing.T) {
	script.Run(t, func(t *testing.T, output io.Writer) script.Player { return (&scenario{t: t, output: output}).do })
}

// scenario is a world that writes down what happens.
type scenario struct {
	*world
	t      *testing.T
	output io.Writer
	begun  time.Duration // times are relative to this
	skew   time.Duration
	hidden []string // lines that contain one of these are left out
}

// do runs a command.
func (s *scenario) do(words []string) {
	switch command, args := words[0], words[1:]; command {
	case "shards": // their number
		count, _ := strconv.Atoi(args[0])
		s.world = newWorld(1, count)
	case "voters": // of the members that start from now on
		s.voters = args
	case "maps": // the functions of shards write when they end
		s.hasState = true
	case "sync": // the shards of a member write, and one other member confirms that
		s.sync(s.byName[args[0]])
	case "heal":
		s.heal()
	case "start":
		for _, name := range args {
			s.start(name, 0, func(m *member) { m.skew = s.skew })
		}
	case "disks": // the voters have data directories
		s.records = make(map[string]Record)
	case "memory": // voters catch up from now on, except that these start with their data
		s.intact = make(map[string]bool)
		for _, name := range args {
			s.intact[name] = true
		}
	case "trace": // shows all that happens, without a warm-up
		s.trace = s.write
	case "clocks": // the error of those that start from now on
		s.skew = s.duration(args[0])
	case "pause":
		s.pause(s.byName[args[0]], s.duration(args[1]))
	case "linger": // the longest time that canceled functions need to return
		s.linger = s.duration(args[0])
	case "fences":
		s.writeFences()
	case "observer": // starts a member that does not call Run
		s.start(args[0], 0, asObserver)
	case "warm-up": // lets the cluster come to rest, and shows where the shards run
		s.sleep(15 * time.Second)
		s.trace, s.begun = s.write, s.now
		for _, m := range s.members {
			s.write("%s runs %v", m.Name, formatSet(m.machine.runs))
		}
	case "drain":
		s.drain(s.byName[args[0]], nil)
	case "kill": // nobody notices that
		s.kill(s.byName[args[0]])
	case "detect": // all declare a killed member dead
		for _, m := range s.members {
			s.setFailed(m, args[0], true)
		}
	case "isolate": // the members notice that after some seconds
		s.partition(func(m *member) bool { return m.Name == args[0] })
	case "hide":
		s.hidden = args
	case "sleep":
		s.sleep(s.duration(args[0]))
	default:
		s.t.Fatalf("unknown command %q", command)
	}
}

func (s *scenario) duration(word string) time.Duration {
	d, err := time.ParseDuration(word)
	if err != nil {
		s.t.Fatal(err)
	}
	return d
}

// writeFences shows whether the members with shards may write, and with which versions.
func (s *scenario) writeFences() {
	for _, m := range s.members {
		fence := m.machine.Fence()
		ahead := time.Duration(fence.Version(s.now)-s.time(new(member)).Wall) * time.Microsecond
		switch {
		case m.gone || fence.IsIdle:
		case s.now >= fence.Until:
			s.write("%s may not write", m.Name)
		default:
			s.write("%s may write, with versions %v ahead", m.Name, ahead.Round(time.Second))
		}
	}
}

func (s *scenario) write(format string, args ...any) {
	line := fmt.Sprintf(format, args...)
	if !slices.ContainsFunc(s.hidden, func(word string) bool { return strings.Contains(line, word) }) {
		fmt.Fprintf(s.output, "%7.3fs  %s\n", (s.now - s.begun).Seconds(), line)
	}
}

func formatSet(s Set) string { return fmt.Sprint(slices.Collect(s.All)) }

// formatMessage describes the parts of a message that the rule depends on.
func formatMessage(msg *Message) string {
	switch {
	case msg.Kind == Ask && !msg.Tries.Empty():
		return "ask, tries " + formatSet(msg.Tries)
	case msg.Kind == Ask && msg.Shards.Empty():
		return "ask"
	case msg.Kind == Ask && msg.LostUpTo > 0:
		return "ask to end " + formatSet(msg.Shards) + " as lost"
	case msg.Kind == Ask:
		return "ask to end " + formatSet(msg.Shards)
	case msg.Kind == Report:
		text := fmt.Sprintf("report: view %04x, runs %s, bids %s", uint16(msg.View), formatSet(msg.Shards.minus(msg.Ended)), formatSet(msg.Bids))
		if !msg.Ended.Empty() {
			text += ", holds " + formatSet(msg.Ended)
		}
		if !msg.Settled {
			text += ", not settled"
		}
		if !msg.Vouches {
			text += ", does not vouch"
		}
		return text
	case msg.Kind == Notice:
		return "notice: still runs " + formatSet(msg.Shards)
	case msg.Kind == Introduce:
		return fmt.Sprintf("introduce %s, which also runs %s", msg.Rival, formatSet(msg.Shards))
	case msg.Kind == Renew && msg.Span == 0:
		return "renew, without a lease"
	case msg.Kind == Renew:
		return fmt.Sprint("renew, remember for ", msg.Span)
	case msg.Kind == Confirm:
		return "confirm"
	}
	return "release"
}

func (w *world) formatRecall(r Recall) string {
	text := [...]string{"intact", "blank", "behind"}[r.Memory]
	var founders []string
	for _, m := range w.members {
		if slices.Contains(r.Founders, m.Process) {
			founders = append(founders, m.Name)
		}
	}
	if len(founders) > 0 {
		text += fmt.Sprint(", with the founders ", founders)
	}
	return text
}

func formatReason(r Reason) string {
	return [...]string{"moved", "unassigned", "superseded", "lease ended", "paused", "closed", "renewed"}[r]
}
