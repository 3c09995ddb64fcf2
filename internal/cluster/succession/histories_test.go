package succession

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

// TestHistories starts, closes and kills members at random, with random delays and
// clocks. Some have new data directories. One shard moves among them and writes. It checks that:
//
//   - The shard may start only if the running members have all writes.
//   - If a member closes without a note, no member that it has listed writes afterwards.
//   - Each close ends, and no member waits once all are back.
func TestHistories(t *testing.T) {
	longtest.ForEachSeed(t, longtest.Runs(100, 3000), func(t *testing.T, seed uint64) {
		h := newHistory(t, seed)
		for range 2 {
			h.actRandomly()
			h.startAll()
			h.closeInTurn()
			h.addNewMembers()
			h.actRandomly()
			h.startAll()
		}
	})
}

// history is the state of one run.
type history struct {
	*world
	t      *testing.T
	names  []string
	isCalm bool     // no message is late
	owner  *process // of the shard; nil if it is vacant
	log    []string

	// unaware has the stopped members without a note. The manual says that such a member
	// knows of no newer state, so nothing may be written without it. That is the
	// machines' job for the listed processes, and the history's for all others.
	unaware map[string][]*process
}

func newHistory(t *testing.T, seed uint64) *history {
	h := &history{world: newWorld(seed), t: t, unaware: make(map[string][]*process)}
	h.names = []string{"a", "b", "c", "d", "e"}[:2+h.rand.IntN(4)]
	h.trace = func(format string, args ...any) {
		h.log = append(h.log, fmt.Sprintf("%8.3fs  ", h.now.Seconds())+fmt.Sprintf(format, args...))
	}
	h.delay = func() time.Duration {
		if !h.isCalm && h.rand.IntN(30) == 0 {
			return h.upTo(2 * interval)
		}
		return 1 + h.upTo(time.Millisecond, 50*time.Millisecond)
	}
	h.exited, h.seeds = h.noteExit, h.names
	h.startAll()
	return h
}

// addNewMembers adds members that have never run. They are at most half of the seeds.
func (h *history) addNewMembers() {
	for range h.rand.IntN(3) {
		name := fmt.Sprint("new", len(h.names))
		h.names = append(slices.Clip(h.names), name)
		if h.rand.IntN(2) == 0 {
			h.seeds = append(slices.Clip(h.seeds), name)
		}
	}
}

// closeInTurn closes all members in a random order. The remaining ones write in between.
func (h *history) closeInTurn() {
	for len(h.up) > 0 {
		p := h.up[h.rand.IntN(len(h.up))]
		h.work(p)
		h.drain(p)
		h.closeListed(p)
		h.sleep(2 * leaveTimeout)
	}
}

func (h *history) actRandomly() {
	for range 60 {
		h.act(h.names[h.rand.IntN(len(h.names))])
		h.sleep(h.upTo(time.Millisecond, 20*time.Millisecond, 300*time.Millisecond, 3*time.Second))
	}
}

// upTo returns a random time below one of the limits.
func (h *history) upTo(limits ...time.Duration) time.Duration {
	return time.Duration(h.rand.Int64N(int64(limits[h.rand.IntN(len(limits))])))
}

func (h *history) fail(format string, args ...any) {
	h.t.Helper()
	h.t.Fatalf("%s\n%s", strings.Join(h.log[max(0, len(h.log)-100):], "\n"), fmt.Sprintf(format, args...))
}

// act lets a member take its next step.
func (h *history) act(name string) {
	switch p, dice := h.find(name), h.rand.IntN(20); {
	case p == nil:
		if dice < 8 {
			h.trace("start %s", name)
			h.start(name).wallErr = h.rand.Uint64N(1e6)
			delete(h.unaware, name)
		}
	case dice == 0:
		h.trace("kill %s", name)
		h.replicate(p)
		h.exit(p)
	case p.hasEnd:
	case p.own.Drains && dice < 15:
		h.closeListed(p)
	case dice < 6:
		h.trace("drain %s", name)
		h.drain(p)
	case dice == 6:
		h.trace("drain all")
		for _, p := range slices.Clone(h.up) {
			h.drain(p)
		}
	default:
		h.work(p)
	}
}

// replicate brings a process and all others up to date before it is killed. Nobody
// waits for a killed member, so writes that have reached only some members can be lost.
func (h *history) replicate(p *process) {
	for _, other := range h.up {
		p.merge(other.volume)
	}
	for _, other := range h.up {
		other.merge(p.volume)
	}
}

// closeListed closes a process if it lists all others: it cannot remember any other.
func (h *history) closeListed(p *process) {
	if !h.listsAll(p) {
		return
	}
	h.trace("close %s", p.Name)
	if h.owner == p {
		h.owner = nil
	}
	h.close(p)
	h.after(leaveTimeout+3*interval, func() {
		if p.isUp {
			h.fail("the close of %s does not end", p.Name)
		}
	})
}

// noteExit hands the data of a process to another one, as its Sync and Close do.
func (h *history) noteExit(p *process) {
	if h.owner == p {
		h.owner = nil
	}
	stayers := slices.DeleteFunc(slices.Clone(h.up), func(other *process) bool { return other.hasEnd })
	if len(stayers) == 0 {
		stayers = h.up
	}
	if len(stayers) > 0 {
		stayers[h.rand.IntN(len(stayers))].merge(p.volume)
	}
	if p.standing.Waits() || p.standing.Needs == 0 { // it will wait for members, or for the seeds
		return
	}
	h.unaware[p.Name] = nil
	for _, o := range p.survey.successors {
		if other := h.find(o.Name); p.phase == closed && other != nil && other.own.Process == o.Process {
			h.unaware[p.Name] = append(h.unaware[p.Name], other)
		}
	}
}

// work lets a process take the shard if it may, and write.
func (h *history) work(p *process) {
	mayTake := h.owner == nil && !p.own.Drains && h.listsAll(p) && !p.Waits() &&
		!slices.ContainsFunc(h.up, func(other *process) bool { return !other.lists(p) }) // as package shards requires
	var reachable volume
	for _, other := range h.up {
		reachable.merge(other.volume)
	}
	if lost := h.lacks(&reachable); mayTake && len(lost) > 0 {
		h.fail("%s may run the shard without the writes %v", p.Name, lost)
	}
	for _, listed := range h.unaware {
		if !slices.Contains(listed, p) {
			return
		}
	}
	if mayTake && h.run(p) {
		h.owner = p
	}
	if h.owner != p {
		return
	}
	for name := range h.unaware {
		h.fail("%s writes, although %s has closed without a note", p.Name, name)
	}
	h.trace("write %d on %s", h.writes, p.Name)
	h.write(p)
}

// startAll restarts the members that stop or have stopped, and checks that none waits.
func (h *history) startAll() {
	h.isCalm = true
	h.sleep(3 * interval)
	for _, p := range slices.Clone(h.up) {
		if p.isUp && p.own.Drains && !p.hasEnd {
			h.closeListed(p)
		}
	}
	h.sleep(2 * leaveTimeout)
	for _, name := range h.names {
		if h.find(name) == nil {
			h.trace("start %s", name)
			h.start(name)
		}
	}
	clear(h.unaware)
	h.sleep(10 * interval)
	for _, p := range h.up {
		if p.Waits() {
			h.fail("all members are back, but %s waits: %+v", p.Name, p.Holdup())
		}
	}
	h.work(h.up[h.rand.IntN(len(h.up))])
	h.sleep(3 * interval) // all hear of the generation
	h.isCalm = false
}
