package apitest

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/internal/testutil/testbed"
	"github.com/memberlist/memberlist/memberlisttest"
)

// deploy is a cluster whose members restart under their names. The metadata of
// a process is its generation, so an event shows which process it is about.
type deploy struct {
	*testbed.Bed
	t *testing.T

	mu      sync.Mutex // guards Nodes, too
	rand    *rand.Rand
	seeds   []string          // the members that have joined, and not begun to leave
	running map[string]string // the generation of each member that has not begun to leave
}

func (d *deploy) NotifyJoin(*memberlist.Node)   {}
func (d *deploy) NotifyUpdate(*memberlist.Node) {}

func (d *deploy) NotifyLeave(n *memberlist.Node) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.running[n.Name] == string(n.Meta) {
		d.t.Errorf("NotifyLeave for the %s process of %s, which runs", n.Meta, n.Name)
	}
}

// start starts a process, which joins a random member.
func (d *deploy) start(name, generation string) {
	conf := d.LANConfig(name)
	conf.Meta, conf.Events = []byte(generation), d
	d.mu.Lock()
	m := d.Create(conf)
	d.running[name] = generation
	seed := name
	if len(d.seeds) > 0 {
		seed = d.seeds[d.rand.IntN(len(d.seeds))]
	}
	d.mu.Unlock()
	if _, err := m.Join([]string{d.Addr(seed)}); err != nil {
		d.t.Error(err)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.seeds = append(d.seeds, name)
}

// stop ends a process after Leave.
func (d *deploy) stop(name string) {
	d.mu.Lock()
	m := d.Nodes[name]
	delete(d.running, name)
	d.seeds = slices.DeleteFunc(d.seeds, func(seed string) bool { return seed == name })
	d.mu.Unlock()
	if err := m.Leave(5 * time.Second); err != nil {
		d.t.Error(err)
	}
	_ = m.Shutdown()
}

// roll restarts all members, a quarter at a time.
func (d *deploy) roll(names []string, r *rand.Rand) {
	for batch := range slices.Chunk(names, (len(names)+3)/4) {
		var restarts sync.WaitGroup
		for _, name := range batch {
			down := time.Second + time.Duration(r.Int64N(int64(20*time.Millisecond)))
			restarts.Go(func() {
				d.stop(name)
				time.Sleep(down)
				d.start(name, "new")
			})
		}
		restarts.Wait()
		time.Sleep(8 * time.Second)
		d.WantComplete(time.Minute)
	}
}

func TestRollingRestartRemovesNoRunningProcess(t *testing.T) {
	longtest.Require(t)
	for size, runs := range map[int]int{9: longtest.Runs(3, 20), 30: longtest.Runs(1, 5), 100: 1} {
		for _, loss := range []float64{0, 0.05} {
			t.Run(fmt.Sprint(size, " members, loss ", loss), func(t *testing.T) {
				if size > 9 {
					longtest.Require(t)
				}
				longtest.ForEachSeed(t, runs, func(t *testing.T, seed uint64) {
					synctest.Test(t, func(t *testing.T) { playDeploy(t, seed, size, loss) })
				})
			})
		}
	}
}

func playDeploy(t *testing.T, seed uint64, size int, loss float64) {
	testbed.SleepToPresent()
	d := &deploy{
		Bed: testbed.New(t, memberlisttest.WithSeed(seed)), t: t,
		rand: rand.New(rand.NewPCG(seed, 1)), running: make(map[string]string),
	}
	d.SetAll(memberlisttest.Conditions{Latency: time.Millisecond / 2, Jitter: time.Millisecond / 5, Loss: loss})
	var names []string
	for i := range size {
		names = append(names, fmt.Sprint("n", i))
		d.start(names[i], "old")
	}
	d.WantComplete(time.Minute)
	time.Sleep(10 * time.Second)
	d.roll(names, rand.New(rand.NewPCG(seed, 0)))
	d.mu.Lock()
	defer d.mu.Unlock()
	clear(d.running) // the end of the test shuts them down
}
