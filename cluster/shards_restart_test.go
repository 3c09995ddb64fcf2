package cluster_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/memberlist/memberlist/cluster"
	"github.com/memberlist/memberlist/discover"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/memberlisttest"
)

// The links of the members that are near to each other, and of the others.
var (
	nearLink = memberlisttest.Conditions{Latency: time.Millisecond}
	farLink  = memberlisttest.Conditions{Latency: 20 * time.Millisecond}
)

// n0 and n1 run shards, and four other members are far away. One of the two
// restarts at once, and the other misses its leave message. It hears of the leave
// from the distant members, when the new process already runs shards.
func TestLateLeaveSparesRestartedWorker(t *testing.T) {
	longtest.Require(t)
	t.Parallel()
	longtest.ForEachSeed(t, 4, func(t *testing.T, seed uint64) {
		withSeededFleet(t, seed, 2, 64, func(_ *testing.T, f *fleet) {
			for i := range 4 {
				f.startFarAway(fmt.Sprint("far", i), "n0", "n1")
			}
			time.Sleep(15 * time.Second)
			f.restartUnheard("n1", "n0")
			time.Sleep(15 * time.Second)
			f.restartUnheard("n0", "n1")
			time.Sleep(15 * time.Second)
			f.wantOnce()
		})
	})
}

// startFarAway starts a member without shards, far from the given ones.
func (f *fleet) startFarAway(name string, from ...string) {
	for _, other := range from {
		f.net.Link(name, other).Set(farLink)
		f.net.Link(other, name).Set(farLink)
	}
	f.start(name, cluster.Options{}, func(w *worker) { w.work = nil })
}

// restartUnheard restarts a worker, which joins its neighbor. During Close, the
// neighbor receives no packets.
func (f *fleet) restartUnheard(name, neighbor string) {
	w, all := f.get(name), f.all()
	setDeaf := func(deaf bool) {
		for _, from := range all {
			link := farLink
			if from == w {
				link = nearLink
			}
			link.NoUDP = deaf
			f.net.Link(from.name, neighbor).Set(link)
		}
	}
	f.drain(w)
	setDeaf(true)
	if err := f.remove(w); err != nil {
		f.t.Error(err)
	}
	setDeaf(false)
	f.start(name, cluster.Options{Seeds: discover.Static(f.net.Addr(neighbor))})
}
