package restarts

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/cluster"
	"github.com/memberlist/memberlist/discover"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/internal/testutil/testbed"
	"github.com/memberlist/memberlist/memberlisttest"
)

const (
	numKeys = 8
	// coldStart is the time within which shards run if nothing holds them.
	coldStart = 15 * time.Second
)

// add appends a number to the list of a key, so a later write cannot hide a lost one.
var add = cluster.ShardQuery[int, int]{Name: "add"}

// program is what a member runs. The zero value has a Dir, a map and shards.
type program struct {
	volume                            string // the name of its Dir, if not the member's
	noDir, noMap, noShards, onlyCalls bool
	lateMaps                          bool          // it opens a map for each key, at the first request
	voters                            []string      // of the shards
	singleton                         bool          // it also runs a shard without a quorum
	plainSync                         bool          // Sync does not get the handler's context
	saveAfter                         time.Duration // unless 0, a shard adds a number so long after its cancellation
	noDrain                           bool
	linger                            time.Duration // between Drain and Close
	configure                         func(*memberlist.Config)
}

type member struct {
	*cluster.Node
	program
	shards  *cluster.Shards
	started chan struct{}
	log     logBuffer
}

type logBuffer struct {
	mu   sync.Mutex
	text strings.Builder
}

func (b *logBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

func (b *logBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.String()
}

// world is a cluster in virtual time. All hosts that it has used are seeds.
type world struct {
	t    *testing.T
	net  *testbed.Bed
	root string

	mu        sync.Mutex
	hosts     []string
	members   map[string]*member
	last      int   // the latest number that was added
	confirmed []int // by Sync
}

func inWorld(t *testing.T, f func(*world)) {
	t.Parallel()
	inSeededWorld(t, longtest.Seed(t), f)
}

func inSeededWorld(t *testing.T, seed uint64, f func(*world)) {
	root := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		w := &world{t: t, net: testbed.New(t, memberlisttest.WithSeed(seed)), root: root, members: make(map[string]*member)}
		w.net.SetAll(memberlisttest.Conditions{Latency: time.Millisecond})
		defer func() { w.stop(w.running()...) }()
		f(w)
	})
}

func (w *world) dir(volume string) string { return filepath.Join(w.root, volume) }

func (w *world) running() []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Sorted(maps.Keys(w.members))
}

func (w *world) get(name string) *member {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.members[name]
}

func (w *world) take(name string) *member {
	w.mu.Lock()
	defer w.mu.Unlock()
	defer delete(w.members, name)
	return w.members[name]
}

func (w *world) nextNumber() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.last++
	return w.last
}

func keyOf(number int) string { return strconv.Itoa(number % numKeys) }

// launch starts members without waiting for them.
func (w *world) launch(p program, names ...string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.hosts = slices.Compact(slices.Sorted(slices.Values(append(w.hosts, names...))))
	for _, name := range names {
		m := w.newMember(p, name)
		w.members[name] = m
		go func() {
			defer close(m.started)
			if err := m.Start(context.Background()); err != nil && !errors.Is(err, memberlist.ErrShutdown) {
				w.t.Errorf("start of %s: %v", name, err)
			}
		}()
	}
}

func (w *world) newMember(p program, name string) *member {
	m := &member{program: p, started: make(chan struct{})}
	conf := memberlist.DefaultLANConfig()
	conf.Name, conf.Transport, conf.LogOutput = name, w.net.Transport(name), &m.log
	if p.configure != nil {
		p.configure(conf)
	}
	var seeds []string
	for _, host := range w.hosts {
		seeds = append(seeds, w.net.Addr(host))
	}
	opts := cluster.Options{Dir: w.dir(name), Seeds: discover.Static(seeds...)}
	if p.volume != "" {
		opts.Dir = w.dir(p.volume)
	} else if p.noDir {
		opts.Dir = ""
	}
	m.Node = cluster.New(conf, opts)
	if !p.noMap && !p.lateMaps {
		m.lists("")
	}
	if p.singleton {
		go cluster.OpenShards(m.Node, "cron", 1, cluster.WithSplitBrain()).Run(context.Background(), func(ctx context.Context, _ cluster.Shard) { <-ctx.Done() })
	}
	if p.noShards {
		return m
	}
	options := []cluster.ShardOption{cluster.WithSplitBrain()}
	if p.voters != nil {
		options[0] = cluster.WithQuorum(p.voters, 0)
	}
	m.shards = cluster.OpenShards(m.Node, "lists", 4, options...)
	if !p.onlyCalls {
		go m.shards.Run(context.Background(), func(ctx context.Context, shard cluster.Shard) { w.serve(ctx, m, shard) })
	}
	return m
}

func (m *member) lists(key string) *cluster.Map[[]int] {
	if m.lateMaps {
		return cluster.OpenMap[[]int](m.Node, "lists-"+key)
	}
	return cluster.OpenMap[[]int](m.Node, "lists")
}

// serve is the callback of a shard.
func (w *world) serve(ctx context.Context, m *member, shard cluster.Shard) {
	_ = add.Handle(shard, func(ctx context.Context, _ string, number int) (int, error) { return number, w.store(ctx, m, number) })
	<-ctx.Done()
	if m.saveAfter == 0 || errors.Is(context.Cause(ctx), cluster.ErrShardLost) {
		return
	}
	time.Sleep(m.saveAfter)
	for range numKeys {
		if number := w.nextNumber(); shard.Has(keyOf(number)) {
			_ = w.store(context.WithoutCancel(ctx), m, number)
		}
	}
}

// store adds a number, and records it if Sync confirms it.
func (w *world) store(ctx context.Context, m *member, number int) error {
	if m.noMap {
		return nil
	}
	if m.plainSync {
		ctx = context.Background()
	}
	key := keyOf(number)
	if err := m.lists(key).Update(key, func(old []int, _ bool) ([]int, error) { return append(old[:len(old):len(old)], number), nil }); err != nil {
		return err
	}
	if err := m.Sync(ctx); err != nil {
		return err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.confirmed = append(w.confirmed, number)
	return nil
}

// start starts members together, and waits until they are ready.
func (w *world) start(p program, names ...string) {
	w.t.Helper()
	w.launch(p, names...)
	for _, name := range names {
		m := w.get(name)
		if err := retry(time.Minute, m.CheckReady); err != nil {
			w.t.Fatalf("%s is not ready: %v", name, err)
		}
		<-m.started
	}
}

func retry(limit time.Duration, f func() error) error {
	for begun := time.Now(); ; time.Sleep(100 * time.Millisecond) {
		if err := f(); err == nil || time.Since(begun) >= limit {
			return err
		}
	}
}

// begin starts a cluster, and waits until it has stored something.
func (w *world) begin(p program, names ...string) {
	w.t.Helper()
	w.start(p, names...)
	time.Sleep(coldStart)
	w.wantServes(names[0])
}

// stop ends members together, as after SIGTERM.
func (w *world) stop(names ...string) error {
	var stops sync.WaitGroup
	errs := make([]error, len(names))
	for i, name := range names {
		m := w.take(name)
		stops.Go(func() {
			ctx, cancel := context.WithTimeout(context.Background(), 15*time.Second)
			defer cancel()
			if !m.noDrain {
				errs[i] = m.Drain(ctx)
			}
			time.Sleep(m.linger)
			errs[i] = errors.Join(errs[i], m.Close())
		})
	}
	stops.Wait()
	return errors.Join(errs...)
}

// stopInTurn ends members one after another. The remaining ones write in between.
func (w *world) stopInTurn(names ...string) {
	for _, name := range names {
		_ = w.stop(name) // Drain fails on the last voters
		time.Sleep(time.Second)
		if rest := w.running(); len(rest) > 0 {
			_ = w.write(rest[0])
		}
	}
	time.Sleep(time.Minute)
}

// kill ends members at once, and leaves their directories as they are now.
func (w *world) kill(names ...string) {
	synctest.Wait()
	for _, name := range names {
		w.copyDir(name, "killed "+name)
		w.net.Crash(name)
	}
	var ends sync.WaitGroup
	for _, name := range names {
		m := w.take(name)
		ends.Go(func() { _ = m.Close() })
	}
	ends.Wait()
	for _, name := range names {
		w.copyDir("killed "+name, name)
	}
}

func (w *world) copyDir(from, to string) {
	if err := errors.Join(os.RemoveAll(w.dir(to)), os.CopyFS(w.dir(to), os.DirFS(w.dir(from)))); err != nil {
		w.t.Fatal(err)
	}
}

// write adds a number to each key, through a member.
func (w *world) write(name string) error {
	m, errs := w.get(name), make([]error, numKeys)
	var calls sync.WaitGroup
	for i := range errs {
		number := w.nextNumber()
		calls.Go(func() { errs[i] = m.call(number) })
	}
	calls.Wait()
	return errors.Join(errs...)
}

func (m *member) call(number int) error {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	_, err := add.Call(ctx, m.shards, keyOf(number), number)
	return err
}

// wantServes checks that all shards soon run, and that a member then has all
// confirmed writes.
func (w *world) wantServes(name string) {
	w.t.Helper()
	w.wantServesWithin(coldStart, name)
}

func (w *world) wantServesWithin(limit time.Duration, name string) {
	w.t.Helper()
	if err := retry(limit, func() error { return w.write(name) }); err != nil {
		w.t.Fatalf("the shards do not run after %v: %v", limit, err)
	}
	if err := retry(30*time.Second, func() error { return w.checkWrites(w.get(name)) }); err != nil {
		w.t.Fatal(err)
	}
}

func (w *world) checkWrites(m *member) error {
	if m.noMap {
		return nil
	}
	w.mu.Lock()
	confirmed := slices.Clone(w.confirmed)
	w.mu.Unlock()
	has := make(map[int]bool)
	for i := range numKeys {
		list, _ := m.lists(keyOf(i)).Get(keyOf(i))
		for _, number := range list {
			has[number] = true
		}
	}
	if lost := slices.DeleteFunc(slices.Clone(confirmed), func(number int) bool { return has[number] }); len(lost) > 0 {
		return fmt.Errorf("%d of %d confirmed writes are lost: %v", len(lost), len(confirmed), lost)
	}
	return nil
}

// wantWaits checks that no shard runs for a while, and that the errors say for whom
// the shards wait.
func (w *world) wantWaits(name string, awaited ...string) {
	w.t.Helper()
	time.Sleep(2 * coldStart)
	for range numKeys {
		err := w.get(name).call(w.nextNumber())
		if !errors.Is(err, cluster.ErrNotAdmitted) {
			w.t.Fatalf("a call on %s returns %v, although %q may have newer state", name, err, awaited)
		}
		if want := " " + strings.Join(awaited, " ") + " ("; !strings.Contains(err.Error(), "memberlist remove") || !strings.Contains(err.Error(), want) {
			w.t.Fatalf("the error does not advise removing %q: %v", awaited, err)
		}
	}
}

// giveUpWrites is called when the operator gives up the state of a member.
func (w *world) giveUpWrites() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.confirmed = nil
}

func (w *world) remove(on string, names ...string) {
	w.t.Helper()
	w.giveUpWrites()
	for _, name := range names {
		if err := w.get(on).Memberlist().ForceRemove(name); err != nil {
			w.t.Fatal(err)
		}
	}
}
