package kvcheck

// This file has the faults. Each ends with all hosts running and connected.

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/memberlist/memberlist/internal/testutil/disktest"
	"github.com/memberlist/memberlist/memberlisttest"
)

type fault struct {
	name     string
	needsDir bool // it ends the processes of most voters, or harms their disks
	inject   func(*world)
}

var faults = []fault{
	{"deploy", false, (*world).deploy},
	{"crash", false, (*world).crash},
	{"lost-host", false, (*world).loseHost},
	{"partition", false, (*world).partition},
	{"broken-link", false, (*world).breakLink},
	{"churn", false, (*world).churn},
	{"lossy", false, (*world).losePackets},
	{"no-streams", false, (*world).blockStreams},
	{"stall", false, (*world).stall},
	{"rivals", false, (*world).rivals},
	{"double", false, (*world).double},
	{"restart", true, (*world).restartAll},
	{"kill-all", true, (*world).killAll},
	{"power", true, (*world).cutPower},
	{"sick-disk", true, (*world).sickenOneDisk},
	{"sick-disks", true, (*world).sickenTwoDisks},
}

// absence takes minutes. So it runs only in long runs, and is never the second fault.
var absence = fault{"absence", true, (*world).evictDuringAbsence}

// allFaults are those with which a history can begin.
var allFaults = append(slices.Clone(faults), absence)

// busy returns when calls are on their way, so that a fault hits them.
func (w *world) busy() {
	for _, h := range w.hosts {
		key := w.r.IntN(keys)
		w.beginCall(h.process, key, w.r)
		w.beginCall(h.process, key, w.r)
	}
	w.beginListing(w.pick().process, w.r)
	w.sleep(0, 0.007)
}

// writeAll begins to change each key through a host.
func (w *world) writeAll(h *host) {
	for key := range keys {
		op := []operation{put, touch, remove}[w.r.IntN(3)]
		if isCounter(key) {
			op = add
		}
		w.begin(h.process, randomInput(op, key, w.r))
	}
}

// deploy replaces one process after the other. Only voters keep their names and disks.
func (w *world) deploy() {
	for _, i := range w.r.Perm(len(w.hosts)) {
		h := w.hosts[i]
		w.shutDown(h.process, w.flip())
		w.sleep(0, 1)
		if i >= len(voters) {
			h.name = fmt.Sprint("pod-", w.r.IntN(1e6))
			if h.files != nil {
				h.files = disktest.New()
			}
		}
		w.start(h)
		w.awaitStart(h)
		w.sleep(0, 2)
	}
}

func (w *world) crash() {
	for range 2 {
		h := w.pick()
		w.busy()
		w.kill(h)
		w.sleep(0, 4)
		w.start(h)
		w.awaitStart(h)
		w.sleep(0, 3)
	}
}

// loseHost is a crash that the other members do not see, because the power fails.
func (w *world) loseHost() {
	h := w.pick()
	w.busy()
	w.isolate(h)
	w.powerOff(h)
	w.sleep(0, 12)
	w.heal()
	w.start(h)
	w.awaitStart(h)
}

func (w *world) powerOff(h *host) {
	w.kill(h)
	if h.files == nil {
		return
	}
	h.files = h.files.AfterPowerFailure(w.r)
	if w.losesDisks {
		h.files = disktest.New()
	}
}

// split cuts a minority off, in one direction or in both.
func (w *world) split() {
	direction := w.r.IntN(4)
	w.cut(w.shuffled(w.hosts)[:1+w.r.IntN(len(w.hosts)/2)], direction != 0, direction != 1)
}

func (w *world) partition() {
	w.busy()
	w.split()
	w.sleep(1, 14)
	w.heal()
}

// breakLink cuts the link between two voters, in one direction or in both. The third
// voter reaches both, and may crash meanwhile.
func (w *world) breakLink() {
	order := w.shuffled(w.hosts[:len(voters)])
	from, to, third := order[0], order[1], order[2]
	w.busy()
	w.cutLink(from, to)
	if w.flip() {
		w.cutLink(to, from)
	}
	w.sleep(2, 14)
	if w.flip() {
		w.writeAll(from)
		w.sleep(0.005, 0.02)
		w.kill(third)
		w.sleep(0, 3)
		w.start(third)
		w.sleep(2, 6)
	}
	w.heal()
	w.awaitStart(third)
}

// churn cuts other links every few seconds, without a time to recover.
func (w *world) churn() {
	for range 3 {
		w.busy()
		w.heal()
		w.split()
		w.sleep(2, 9)
	}
	w.heal()
}

func (w *world) losePackets() {
	w.logf("lose and delay packets")
	w.net.SetAll(memberlisttest.Conditions{Latency: time.Millisecond, Jitter: 300 * time.Millisecond, Loss: 0.2})
	w.sleep(3, 8)
	w.heal()
}

// blockStreams lets a host lag, and then restores only its packets. Another host stops, so
// the first one gets shards whose state it cannot fetch.
func (w *world) blockStreams() {
	order := w.shuffled(w.hosts)
	lagging, stopping := order[0], order[1]
	w.isolate(lagging)
	w.writeAll(stopping)
	w.sleep(0.1, 0.5)
	w.logf("block the streams of %s", lagging.name)
	packetsOnly := healthy
	packetsOnly.Refuse = 1
	for _, other := range append(order[1:], w.client) {
		w.net.Link(lagging.name, other.name).Set(packetsOnly)
		w.net.Link(other.name, lagging.name).Set(packetsOnly)
		w.net.Break(lagging.name, other.name)
	}
	if w.flip() {
		w.kill(stopping)
	} else {
		w.shutDown(stopping.process, true)
	}
	w.sleep(8, 14)
	w.heal()
	w.start(stopping)
	w.awaitStart(stopping)
}

// stall pauses a process. What is sent to it arrives late, and its own calls continue
// with what it knew before.
func (w *world) stall() {
	h := w.pick()
	w.busy()
	w.logf("pause %s", h.name)
	w.net.Pause(h.name)
	w.writeAll(h)
	w.sleep(0.3, 12)
	w.logf("resume %s", h.name)
	w.net.Resume(h.name)
	w.busy()
	w.sleep(0, 1)
	w.partition() // so that the member takes over with what has arrived late
}

// rivals cuts off one voter after another. Nobody writes but those that are cut off.
func (w *world) rivals() {
	w.readsOnly.Store(true)
	defer w.readsOnly.Store(false)
	for _, h := range w.shuffled(w.hosts[:len(voters)]) {
		w.heal()
		w.isolate(h)
		w.writeAll(h)
		w.sleep(8, 13)
	}
	w.heal()
}

// double lets one voter lag. Then the other two fail together, and one of them restarts.
func (w *world) double() {
	order := w.shuffled(w.hosts[:len(voters)])
	lagging, crashing, away := order[0], order[1], order[2]
	w.isolate(lagging)
	w.sleep(0.1, 0.9)
	w.writeAll(crashing)
	w.sleep(0.005, 0.02)
	w.heal()
	w.isolate(away)
	w.kill(crashing)
	w.sleep(0, 1)
	w.start(crashing)
	w.sleep(10, 18)
	w.heal()
	w.awaitStart(crashing)
}

func (w *world) restartAll() {
	var closing sync.WaitGroup
	w.stopAll(func(h *host) {
		drains := w.flip()
		closing.Go(func() { w.shutDown(h.process, drains) })
	})
	closing.Wait()
	w.startAll()
}

func (w *world) killAll() {
	w.stopAll(w.kill)
	w.startAll()
}

// stopAll stops the hosts in any order: at once, quickly or slowly.
func (w *world) stopAll(stop func(*host)) {
	gap := []float64{0, 0.05, 3}[w.r.IntN(3)]
	w.busy()
	for _, h := range w.shuffled(w.hosts) {
		stop(h)
		w.sleep(0, gap)
	}
}

func (w *world) startAll() {
	w.sleep(0, 2)
	gap := []float64{0.05, 10}[w.r.IntN(2)]
	for _, h := range w.shuffled(w.hosts) {
		w.start(h)
		w.sleep(0, gap)
	}
	w.sleep(6, 8)
}

// cutPower takes the power from all hosts at once. One voter returns late, and may have
// been cut off just before.
func (w *world) cutPower() {
	late, isCut := w.hosts[w.r.IntN(len(voters))], w.flip()
	if isCut {
		w.isolate(late)
	}
	w.writeAll(late)
	w.sleep(0.005, 0.02)
	if isCut {
		w.sleep(1, 1.5)
	}
	w.powerOffAll()
	w.heal()
	w.startAllBefore(late)
}

func (w *world) powerOffAll() {
	for _, h := range w.all() {
		w.powerOff(h)
	}
}

// startAllBefore starts all hosts, and gives the others time to serve without the late one.
func (w *world) startAllBefore(late *host) {
	w.sleep(1, 2)
	for _, h := range w.shuffled(w.all()) {
		if h != late {
			w.start(h)
		}
	}
	w.sleep(10, 20)
	w.start(late)
	w.awaitStart(late)
}
