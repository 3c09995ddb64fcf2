package succession

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/testutil/script"
)

// TestScenarios runs the scenarios in testdata. The commands are those of
// scenario.do. A large generation is the time of a close, in milliseconds.
func TestScenarios(t *testing.T) {
	script.Run(t, func(t *testing.T, output io.Writer) script.Player {
		s := &scenario{world: newWorld(1), t: t, output: output}
		s.trace = s.print
		return s.do
	})
}

// scenario is a world that writes down what happens.
type scenario struct {
	*world
	t      *testing.T
	output io.Writer
	hidden []string // lines that contain one of these are left out
}

// do runs a command.
func (s *scenario) do(words []string) {
	switch command, args := words[0], words[1:]; command {
	case "voters":
		s.voters = args
	case "seeds":
		s.seeds = args
	case "cluster": // starts members silently, and lets the first one run the shards for a while
		s.trace = func(string, ...any) {}
		for _, name := range args {
			s.start(name)
		}
		s.sleep(time.Second)
		s.run(s.find(args[0]))
		s.sleep(9 * time.Second)
		s.trace = s.print
	case "start":
		for _, name := range args {
			s.start(name)
		}
	case "remove": // the first member gives up the second
		p := s.find(args[0])
		s.input(p, func() { p.Remove(args[1]) })
	case "hide":
		s.hidden = args
	case "sleep":
		d, err := time.ParseDuration(args[0])
		if err != nil {
			s.t.Fatal(err)
		}
		s.sleep(d)
	default:
		for _, name := range args {
			s.doOn(s.find(name), command)
		}
	}
}

// doOn runs a command on a process.
func (s *scenario) doOn(p *process, command string) {
	switch command {
	case "run": // it tries to start a vacant shard
		if s.run(p) {
			s.print("%s runs a shard, and lacks the writes %v", p.Name, s.lacks(p.volume))
		} else {
			s.print("%s waits: %+v", p.Name, p.Holdup())
		}
	case "write": // no other member gets that by itself
		s.write(p)
	case "drain":
		s.drain(p)
	case "close":
		s.drain(p)
		s.close(p)
	case "kill":
		s.exit(p)
	default:
		s.t.Fatalf("unknown command %q", command)
	}
}

func (s *scenario) print(format string, args ...any) {
	line := fmt.Sprintf(format, args...)
	if !slices.ContainsFunc(s.hidden, func(word string) bool { return strings.Contains(line, word) }) {
		fmt.Fprintf(s.output, "%7.3fs  %s\n", s.now.Seconds(), line)
	}
}
