package restarts

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/memberlisttest"
)

// TestHistories closes and starts members in random orders, under load. No
// confirmed write may be lost, and the shards must run whenever all members are
// back or removed.
func TestHistories(t *testing.T) {
	longtest.Require(t)
	t.Parallel()
	longtest.ForEachSeed(t, longtest.Runs(1, 150), func(t *testing.T, seed uint64) {
		inSeededWorld(t, seed, func(w *world) {
			h := newHistory(w, seed)
			h.startAll()
			defer h.load()()
			for range 3 {
				for range 4 + h.rand.IntN(8) {
					h.step()
					h.pause()
				}
				if h.voters == nil && h.rand.IntN(4) == 0 {
					h.removeStopped()
				}
				h.startAll()
			}
		})
	})
}

// history is the state of one run.
type history struct {
	*world
	rand     *rand.Rand
	voters   []string
	lateMaps bool
	renames  bool              // each process has a new name
	volumes  []string          // of the members that are not removed
	names    map[string]string // of the latest process with each volume
	formerly []string          // the names of all processes
}

func newHistory(w *world, seed uint64) *history {
	h := &history{world: w, rand: rand.New(rand.NewPCG(seed, 0)), names: make(map[string]string)}
	h.volumes = []string{"a", "b", "c", "d", "e"}[:2+h.rand.IntN(4)]
	switch h.rand.IntN(4) {
	case 0:
		h.voters = slices.Clone(h.volumes)
	case 1:
		h.renames = true
	}
	link := memberlisttest.Conditions{Latency: time.Duration(1+h.rand.IntN(30)) * time.Millisecond, Loss: 0.02 * float64(h.rand.IntN(2))}
	w.net.SetAll(link)
	h.lateMaps = h.voters == nil && h.rand.IntN(3) == 0 // a quorum protects only the maps that its voters open
	h.note("volumes %v, voters %v, links %+v", h.volumes, h.voters, link)
	if h.rand.IntN(3) == 0 {
		w.launch(program{noDir: true, noMap: true, onlyCalls: true, voters: h.voters}, "gateway")
	}
	return h
}

func (h *history) note(format string, args ...any) {
	h.t.Logf("%s %s", time.Now().Format("15:04:05.000"), fmt.Sprintf(format, args...))
}

// load makes four calls in each second, until the result is called.
func (h *history) load() (end func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var calls sync.WaitGroup
	calls.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(250 * time.Millisecond) {
			if names := h.running(); len(names) > 0 {
				number := h.nextNumber()
				if m := h.get(names[number/numKeys%len(names)]); m != nil {
					calls.Go(func() { _ = m.call(number) })
				}
			}
		}
	})
	return func() { cancel(); calls.Wait() }
}

func (h *history) pause() {
	limits := []time.Duration{10 * time.Millisecond, time.Second, 5 * time.Second, 20 * time.Second}
	time.Sleep(time.Duration(h.rand.Int64N(int64(limits[h.rand.IntN(len(limits))]))))
}

// split returns the volumes in a random order.
func (h *history) split() (up, down []string) {
	for _, i := range h.rand.Perm(len(h.volumes)) {
		if volume := h.volumes[i]; h.get(h.names[volume]) != nil {
			up = append(up, volume)
		} else {
			down = append(down, volume)
		}
	}
	return up, down
}

func (h *history) step() {
	switch up, down := h.split(); {
	case len(up) == 0 || len(down) > 0 && h.rand.IntN(3) == 0:
		h.startVolume(down[0])
	case h.rand.IntN(4) > 0:
		h.stopVolumes(up[0])
	default:
		joint := up[:1+h.rand.IntN(len(up))]
		h.stopVolumes(joint...)
		// Each member of a joint stop may run alone, so it must not miss a whole
		// run of the others.
		for _, volume := range joint {
			h.pause()
			h.startVolume(volume)
		}
		h.awaitStarts()
	}
}

func (h *history) startVolume(volume string) {
	name := volume
	if h.renames {
		name = fmt.Sprint(volume, len(h.formerly))
	}
	h.names[volume], h.formerly = name, append(h.formerly, name)
	p := program{
		volume: volume, voters: h.voters, lateMaps: h.lateMaps, noDrain: h.rand.IntN(4) == 0,
		linger:    time.Duration(h.rand.IntN(2)*h.rand.IntN(500)) * time.Millisecond,
		saveAfter: time.Duration(h.rand.IntN(2)*h.rand.IntN(500)) * time.Millisecond,
	}
	h.note("start %s: %+v", name, p)
	h.launch(p, name)
}

func (h *history) stopVolumes(volumes ...string) {
	var names []string
	for _, volume := range volumes {
		names = append(names, h.names[volume])
	}
	h.note("stop %v", names)
	h.note("stopped: %v", h.stop(names...))
}

func (h *history) awaitStarts() {
	for _, name := range h.running() {
		<-h.get(name).started
	}
	time.Sleep(coldStart) // a member that has started alone is found
}

// startAll starts the stopped members, and checks the result.
func (h *history) startAll() {
	isFirst := len(h.names) == 0
	_, down := h.split()
	for _, volume := range down {
		h.startVolume(volume)
		if !isFirst {
			h.pause()
		}
	}
	h.awaitStarts()
	h.wantServesWithin(4*coldStart, h.names[h.volumes[0]])
}

// removeStopped gives up the members that are stopped, and adds new ones.
func (h *history) removeStopped() {
	up, down := h.split()
	if len(up) == 0 {
		return
	}
	h.awaitStarts()
	h.note("remove %v", down)
	on := h.get(h.names[up[0]])
	waits := on.call(h.nextNumber()) != nil // before the removal, which can end the wait at once
	for _, name := range h.formerly {
		if slices.Contains(down, name[:1]) && on.Memberlist().ForceRemove(name) == nil && waits {
			h.giveUpWrites()
		}
	}
	h.wantServes(h.names[up[0]])
}
