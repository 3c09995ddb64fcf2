// Package churn makes random histories of clusters for tests. In a history
// processes are killed, leave at the same time, are paused or restarted, and
// the network is partitioned. A [Cluster] knows which members each process must
// list some time after the last event.
//
// The package knows nothing about the protocol. So the same histories test the
// simulated protocol and complete nodes.
package churn

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"
)

// Kind is what happens in an event.
type Kind int

// The kinds of events.
const (
	Kill   Kind = iota // the processes end without leaving; their hosts refuse connections
	Crash              // the processes and their hosts fail; connections get no answer
	Leave              // the processes leave, and end as soon as a real process could
	Pause              // the processes stop until Resume
	Resume             // the paused processes continue
	Split              // the processes can reach only each other, and the others too; packets and connections between the two parts get no answer
	Reject             // like Split, but connections between the two parts are refused at once
	Heal               // all processes can reach each other again
	Start              // the processes, which had ended, start again without state and join the cluster
)

var kindNames = [...]string{"kill", "crash", "leave", "pause", "resume", "split", "reject", "heal", "start"}

// String returns the name of the kind.
func (k Kind) String() string { return kindNames[k] }

// Event is something that happens to some processes at the same time.
type Event struct {
	After     time.Duration // since the previous event
	Kind      Kind
	Processes []int // empty for Heal
}

// String returns the event in one line: "5s: kill [0 2]".
func (e Event) String() string { return fmt.Sprintf("%v: %v %v", e.After, e.Kind, e.Processes) }

// History is a sequence of events in a cluster. Its processes are numbered from
// 0. At the start all of them are members.
type History struct {
	Size   int // number of processes
	Events []Event
}

// String returns the history in one line.
func (h *History) String() string {
	texts := make([]string, len(h.Events))
	for i, e := range h.Events {
		texts[i] = e.String()
	}
	return fmt.Sprintf("%d processes; %s", h.Size, strings.Join(texts, "; "))
}

// MaxSize is the maximum number of processes in a random history.
const MaxSize = 60

// Random draws a history with up to six events. Small clusters are as frequent
// as large ones. At least one process always runs.
func Random(r *rand.Rand) *History {
	limit := 4 << r.IntN(5) // 4, 8, 16, 32 or 64
	size := min(2+r.IntN(limit-1), MaxSize)
	h := &History{Size: size}
	c := NewCluster(size)
	for range 1 + r.IntN(6) {
		e, ok := c.randomEvent(r)
		if !ok {
			continue
		}
		if last := len(h.Events) - 1; last >= 0 && h.Events[last].Kind == Start {
			e.After += joinTime
		}
		c.Apply(e)
		h.Events = append(h.Events, e)
	}
	return h
}

// joinTime is the minimum time between a start and the next event. If a process
// joined only a member that ends at once, it would stay alone.
const joinTime = 5 * time.Second

// randomPause draws the time between two events: nothing, some seconds, or some
// minutes.
func randomPause(r *rand.Rand) time.Duration {
	longest := []time.Duration{0, 0, 5 * time.Second, 5 * time.Second, 30 * time.Second, 3 * time.Minute}[r.IntN(6)]
	return time.Duration(r.Int64N(int64(longest) + 1)).Round(time.Millisecond)
}

// randomEvent draws an event that is possible now. ok is false if the drawn
// kind is not possible.
func (c *Cluster) randomEvent(r *rand.Rand) (e Event, ok bool) {
	e = Event{After: randomPause(r), Kind: Kind(r.IntN(len(kindNames)))}
	candidates := c.candidates(e.Kind)
	switch e.Kind {
	case Heal:
		return e, c.split
	case Kill, Crash, Leave, Pause, Split, Reject: // one running process is spared
		spared := c.Running()[r.IntN(len(c.Running()))]
		candidates = slices.DeleteFunc(candidates, func(i int) bool { return i == spared })
	}
	if len(candidates) == 0 {
		return e, false
	}
	e.Processes = draw(r, candidates)
	return e, true
}

// candidates returns the processes to which an event of this kind can happen.
func (c *Cluster) candidates(kind Kind) []int {
	switch kind {
	case Kill, Crash:
		return c.in(running, paused)
	case Leave, Pause:
		return c.in(running)
	case Resume:
		return c.in(paused)
	}
	// There is only one partition at a time. During a partition no process
	// starts: it could join the only member that the other part knows, and this
	// member could end. Then the two parts would not know each other. For the same
	// reason, no process that has left starts while others are paused: they will not
	// search for it.
	switch {
	case c.split:
		return nil
	case kind == Start:
		return slices.DeleteFunc(c.in(ended), func(i int) bool { return c.left[i] && len(c.in(paused)) > 0 })
	}
	return c.in(running, paused, ended)
}

// draw draws some of the given processes. Extreme numbers are frequent, because
// they find most faults.
func draw(r *rand.Rand, from []int) []int {
	n := 1
	switch r.IntN(4) {
	case 0:
		n = len(from)
	case 1:
		n = max(1, len(from)-1)
	case 2:
		n = 1 + r.IntN(len(from))
	}
	r.Shuffle(len(from), func(i, j int) { from[i], from[j] = from[j], from[i] })
	drawn := from[:n]
	slices.Sort(drawn)
	return drawn
}
