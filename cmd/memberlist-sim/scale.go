package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/memberlist/memberlist/internal/core/swim"
	"github.com/memberlist/memberlist/internal/testutil/sim"
)

// The command scale measures a large cluster. Its start takes most of the time,
// so all events happen to the same cluster, one after the other.

const (
	// scaleLimit is the time after which an event counts as failed. It only
	// ends a run that is stuck: events are expected to take seconds.
	scaleLimit = 5 * time.Minute
	// scaleStep is the resolution of the measured times. Each step checks all
	// nodes, so a finer one slows the run.
	scaleStep = 10 * time.Millisecond
	// idleTime is how long the traffic of the idle cluster is measured. Each
	// member probes ten times in it.
	idleTime = 10 * time.Second
	// scaleSeeds is the number of seeds. Each member joins one of them. A
	// deployment has a few, whatever its size.
	scaleSeeds = 5
	// smallCluster is the size that the large cluster is compared with. It is
	// the default size of the scenarios.
	smallCluster = 100
)

// scaleRows are the rows of the table, in the order of the events.
var scaleRows = []struct {
	text, format string
	measure      func(*scaleRun) (float64, error)
}{
	{"time until the member lists converge, if all members start within a second", "%.1f s", (*scaleRun).start},
	{"time until the gossip about that start has ended", "%.1f s", (*scaleRun).calmDown},
	{"bytes per second that an idle member sends over UDP", "%.0f", (*scaleRun).idle},
	{"time until a metadata update reaches all members", "%.2f s", (*scaleRun).change},
	{"time until all members detect a crash", "%.1f s", (*scaleRun).killOne},
	{"time until the member lists converge, after a quarter of the hosts fail", "%.1f s", (*scaleRun).failQuarter},
	{"healthy members that were declared dead", "%.0f", (*scaleRun).finish},
}

// scaleRun is a cluster with the default settings.
type scaleRun struct {
	*sim.Sim
	size           int
	ended          map[string]bool // names of the processes that were ended
	updated        int             // number of nodes that know the change
	falsePositives int
}

// runScale executes the command.
func runScale(args []string, stdout, stderr io.Writer) error {
	fs := flag.NewFlagSet("memberlist-sim scale", flag.ContinueOnError)
	fs.SetOutput(stderr)
	size := fs.Int("n", 5000, "`number` of members")
	page := pageFlag(fs)
	if err := fs.Parse(args); err != nil {
		return err
	}
	if *size < 4 || fs.NArg() > 0 {
		return errors.New("scale takes no arguments, and -n must be at least 4")
	}
	return writeTable(stdout, *page, "| one cluster |", func() (string, error) {
		return scaleTable([]int{smallCluster, *size}, stderr)
	})
}

// scaleTable returns a Markdown table with a column for each size.
func scaleTable(sizes []int, progress io.Writer) (string, error) {
	lines := []string{"| one cluster |", "|---|"}
	for _, row := range scaleRows {
		lines = append(lines, "| "+row.text+" |")
	}
	network := sim.Network{Latency: sim.Uniform(100*time.Microsecond, time.Millisecond)}
	for _, size := range sizes {
		lines[0] += fmt.Sprintf(" %d members |", size)
		lines[1] += "--:|"
		r := &scaleRun{size: size, ended: make(map[string]bool)}
		r.Sim = sim.New(sim.Options{Seed: 1, Settings: sim.LAN(), Network: network, OnEvent: r.handleEvent})
		for i, row := range scaleRows {
			value, err := row.measure(r)
			if err != nil {
				return "", fmt.Errorf("%d members: %s: %w", size, row.text, err)
			}
			lines[2+i] += fmt.Sprintf(" "+row.format+" |", value)
			fmt.Fprintf(progress, "%d members: %s: "+row.format+"\n", size, row.text, value)
		}
	}
	return strings.Join(lines, "\n") + "\n", nil
}

func (r *scaleRun) handleEvent(_ *sim.Node, e *swim.Event) {
	switch {
	case e.Kind == swim.Updated:
		r.updated++
	case e.Kind == swim.Departed && !r.ended[e.Member.Name]:
		r.falsePositives++
	}
}

// until runs the simulation until done returns true, and returns how many
// seconds that took.
func (r *scaleRun) until(done func() bool) (float64, error) {
	began := r.Now()
	for !done() {
		if r.Now()-began > scaleLimit {
			return 0, fmt.Errorf("not after %v", scaleLimit)
		}
		if err := r.RunUntil(r.Now() + scaleStep); err != nil {
			return 0, err
		}
	}
	return (r.Now() - began).Seconds(), nil
}

// all reports whether f returns true for all running nodes.
func (r *scaleRun) all(f func(*sim.Node) bool) bool {
	return !slices.ContainsFunc(r.Nodes(), func(n *sim.Node) bool { return !n.Ended() && !f(n) })
}

// agree reports whether each node lists as many members as there are. finish
// compares the tables.
func (r *scaleRun) agree() bool {
	return len(r.Nodes()) == r.size && r.all(func(n *sim.Node) bool { return n.Machine().NumAlive() == r.size-len(r.ended) })
}

func (r *scaleRun) start() (float64, error) {
	for i := range r.size {
		r.After(time.Second*time.Duration(i)/time.Duration(r.size), func() {
			n := r.Start(fmt.Sprint("node-", i), nil)
			switch {
			case i >= scaleSeeds:
				r.join(n, r.Nodes()[i%scaleSeeds])
			case i > 0:
				r.join(n, r.Nodes()[0])
			}
		})
	}
	return r.until(r.agree)
}

// join makes a node join a seed, and repeats that until it succeeds.
func (r *scaleRun) join(n, seed *sim.Node) {
	n.Join(seed, func(ok bool) {
		if !ok {
			r.After(rejoinPause, func() { r.join(n, seed) })
		}
	})
}

// calmDown returns the time from the start until no broadcasts are queued.
func (r *scaleRun) calmDown() (float64, error) {
	_, err := r.until(func() bool { return r.all(func(n *sim.Node) bool { return n.Machine().Queued() == 0 }) })
	return r.Now().Seconds(), err
}

func (r *scaleRun) idle() (float64, error) {
	sent := func() (bytes int) {
		for _, n := range r.Nodes() {
			bytes += n.Traffic().BytesOut
		}
		return bytes
	}
	before := sent()
	err := r.RunUntil(r.Now() + idleTime)
	return float64(sent()-before) / float64(r.size) / idleTime.Seconds(), err
}

func (r *scaleRun) change() (float64, error) {
	r.Nodes()[r.size/2].Update([]byte("changed"))
	return r.until(func() bool { return r.updated == r.size })
}

func (r *scaleRun) killOne() (float64, error) {
	n := r.Nodes()[1]
	n.Kill()
	r.ended[n.Name] = true
	return r.until(r.agree)
}

func (r *scaleRun) failQuarter() (float64, error) {
	for _, n := range r.Nodes()[r.size-r.size/4:] {
		n.Crash()
		r.ended[n.Name] = true
	}
	return r.until(r.agree)
}

// finish checks that all tables are right, and returns the false positives.
func (r *scaleRun) finish() (float64, error) {
	_, err := r.Await(scaleLimit, 5*time.Second)
	return float64(r.falsePositives), err
}
