package cluster_test

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist/cluster"
	"github.com/memberlist/memberlist/discover"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/internal/testutil/testbed"
	"github.com/memberlist/memberlist/memberlisttest"
)

// fleet is a cluster of workers in virtual time, with a latency of 1 ms. It
// records where each shard runs. The only seed is n0.
type fleet struct {
	t       *testing.T
	net     *testbed.Bed
	count   int                   // of the shards; 0: the workers open none
	options []cluster.ShardOption // WithSplitBrain, and those of the test
	service func(*worker)         // unless nil, start calls it for each worker with shards

	unwatched bool // the workers set Config.DisableFastCrashDetection

	mu       sync.Mutex
	workers  map[string]*worker
	running  map[int][]*worker
	endedAt  map[int]time.Time
	epochs   map[int]uint64
	gaps     []time.Duration
	overlaps []string // descriptions
}

// worker is a process of a fleet.
type worker struct {
	*cluster.Node
	name      string
	transport *memberlisttest.Transport
	jobs      *cluster.Shards
	work      func(context.Context, cluster.Shard) // nil: the worker does not call Run
	ctx       context.Context                      // of Run
	stop      context.CancelFunc
	returned  chan error // the result of Run

	// guarded by fleet.mu
	checkErr error
	killed   bool
}

// withFleet calls f in a synctest bubble, with a fleet of n running workers.
func withFleet(t *testing.T, n, count int, f func(*testing.T, *fleet), options ...cluster.ShardOption) {
	t.Helper()
	withSeededFleet(t, longtest.Seed(t), n, count, f, options...)
}

// withSeededFleet is withFleet with a seed for the faults of the links.
func withSeededFleet(t *testing.T, seed uint64, n, count int, f func(*testing.T, *fleet), options ...cluster.ShardOption) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		testbed.SleepToPresent()
		network := testbed.New(t, memberlisttest.WithSeed(seed))
		fl := &fleet{
			t: t, net: network, count: count, options: append([]cluster.ShardOption{cluster.WithSplitBrain()}, options...), workers: make(map[string]*worker),
			running: make(map[int][]*worker), endedAt: make(map[int]time.Time), epochs: make(map[int]uint64),
		}
		fl.setLoss(0)
		defer func() {
			var closing sync.WaitGroup
			for _, w := range fl.all() {
				closing.Go(func() { fl.kill(w) })
			}
			closing.Wait()
		}()
		for i := range n {
			fl.start(fmt.Sprint("n", i), cluster.Options{})
		}
		if n > 0 {
			time.Sleep(12 * time.Second)
		}
		f(t, fl)
	})
}

func (f *fleet) setLoss(loss float64) {
	f.net.SetAll(memberlisttest.Conditions{Latency: time.Millisecond, Loss: loss})
}

// create creates a worker that is not started yet.
func (f *fleet) create(name string, opts cluster.Options) *worker {
	conf := f.net.LANConfig(name)
	w := &worker{name: name, transport: conf.Transport.(*memberlisttest.Transport), returned: make(chan error, 1)}
	conf.DisableFastCrashDetection = f.unwatched
	if opts.Seeds == nil && !opts.Rejoin {
		opts.Seeds = discover.Static(f.net.Addr("n0"))
	}
	if opts.Check == nil {
		opts.Check = func(context.Context) error {
			f.mu.Lock()
			defer f.mu.Unlock()
			return w.checkErr
		}
	}
	w.Node = cluster.New(conf, opts)
	w.ctx, w.stop = context.WithCancel(context.Background())
	w.work = func(ctx context.Context, shard cluster.Shard) {
		f.begin(w, shard)
		defer f.end(w, shard.Index)
		<-ctx.Done()
		time.Sleep(20 * time.Millisecond)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.workers[name] = w
	return w
}

// start starts a worker that runs the shards of the fleet, unless change says
// otherwise.
func (f *fleet) start(name string, opts cluster.Options, change ...func(*worker)) *worker {
	w := f.create(name, opts)
	for _, c := range change {
		c(w)
	}
	if f.service != nil && w.work != nil {
		f.service(w)
	}
	if w.jobs == nil && w.work != nil && f.count > 0 {
		w.jobs = cluster.OpenShards(w.Node, "jobs", f.count, f.options...)
	}
	if err := w.Start(context.Background()); err != nil {
		f.t.Errorf("start %s: %v", name, err)
	}
	if w.jobs != nil && w.work != nil {
		go func() { w.returned <- w.jobs.Run(w.ctx, w.work) }()
	}
	return w
}

func (f *fleet) begin(w *worker, shard cluster.Shard) {
	f.mu.Lock()
	defer f.mu.Unlock()
	i := shard.Index
	switch {
	case w.killed:
		return
	case len(f.running[i]) > 0:
		f.overlaps = append(f.overlaps, fmt.Sprintf("%s: %s starts shard %d, which runs on %s", time.Now().Format("04:05.000"), w.name, i, f.running[i][0].name))
	case shard.Epoch <= f.epochs[i]:
		f.t.Errorf("%s starts shard %d with epoch %d after %d", w.name, i, shard.Epoch, f.epochs[i])
	case !f.endedAt[i].IsZero():
		f.gaps = append(f.gaps, time.Since(f.endedAt[i]))
	}
	f.running[i], f.epochs[i] = append(f.running[i], w), max(f.epochs[i], shard.Epoch)
}

func (f *fleet) end(w *worker, shard int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if i := slices.Index(f.running[shard], w); i >= 0 {
		f.running[shard], f.endedAt[shard] = slices.Delete(f.running[shard], i, i+1), time.Now()
	}
}

// all returns the workers, sorted by name.
func (f *fleet) all() []*worker {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.SortedFunc(maps.Values(f.workers), func(a, b *worker) int { return strings.Compare(a.name, b.name) })
}

func (f *fleet) get(name string) *worker {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.workers[name]
}

func (f *fleet) setCheck(w *worker, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	w.checkErr = err
}

// drain drains a worker, which must take less than 20 seconds.
func (f *fleet) drain(w *worker) {
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	if err := w.Drain(ctx); err != nil {
		f.t.Errorf("%s: %v", w.name, err)
	}
}

// remove closes a worker.
func (f *fleet) remove(w *worker) error {
	f.mu.Lock()
	delete(f.workers, w.name)
	f.mu.Unlock()
	defer w.stop()
	return w.Close()
}

// kill ends a worker without Leave. It stays listed for some seconds.
func (f *fleet) kill(w *worker) { f.abort(w, func() {}) }

// crash ends a worker as kill -9 does, so that its watchers notice it at once.
func (f *fleet) crash(w *worker) { f.abort(w, func() { f.net.Crash(w.name) }) }

// abort calls disconnect, and then ends a worker without Leave.
func (f *fleet) abort(w *worker, disconnect func()) {
	f.mu.Lock()
	w.killed = true
	f.mu.Unlock()
	disconnect()
	if list := w.Memberlist(); list != nil {
		list.Shutdown()
	}
	for shard := range f.count {
		f.end(w, shard)
	}
	f.remove(w)
}

// shardsOn returns the number of shards that run on a worker.
func (f *fleet) shardsOn(w *worker) (n int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, workers := range f.running {
		if slices.Contains(workers, w) {
			n++
		}
	}
	return n
}

// longestGap returns the longest time for which a shard has paused in a move.
func (f *fleet) longestGap() time.Duration {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Max(f.gaps)
}

// wantRunning checks on how many workers each shard runs now.
func (f *fleet) wantRunning(times int) {
	f.t.Helper()
	f.mu.Lock()
	defer f.mu.Unlock()
	for shard := range f.count {
		if n := len(f.running[shard]); n != times {
			f.t.Fatalf("shard %d runs %d times, want %d", shard, n, times)
		}
	}
}

// wantOnce checks that each shard runs once, and has never run twice.
func (f *fleet) wantOnce() {
	f.t.Helper()
	f.wantRunning(1)
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.overlaps) > 0 {
		f.t.Fatalf("%d overlaps, the first at %s", len(f.overlaps), f.overlaps[0])
	}
}

// wantProblem checks whether a worker reports a problem with this code and text.
// For "", it must report none with the code.
func (f *fleet) wantProblem(w *worker, code, text string) {
	f.t.Helper()
	got := ""
	for _, p := range w.Memberlist().Problems() {
		if p.Code == code {
			got += p.Text
		}
	}
	if !strings.Contains(got, text) || text == "" && got != "" {
		f.t.Errorf("problem %s of %s: %q, want %q", code, w.name, got, text)
	}
}
