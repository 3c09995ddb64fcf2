package cluster_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/cluster"
	"github.com/memberlist/memberlist/internal/testutil/disktest"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/memberlisttest"
)

var (
	numHistories = flag.Int("histories", 0, "number of histories in TestHistories; 0 means the default")
	firstHistory = flag.Uint64("first", 1, "seed of the first history in TestHistories")
	onlySetup    = flag.String("setup", "", "setup of all histories in TestHistories: plain, small-packets, no-udp or large-broadcasts; by default they take turns")
)

// TestHistories plays random histories of changes, queries and failures. After
// each step, the model must explain all that members show. At the end they must
// agree, and keep the bounds of histories_costs_test.go and
// histories_queries_test.go.
// A seed selects the steps, but the members have random numbers of their own.
func TestHistories(t *testing.T) {
	t.Parallel()
	count := *numHistories
	if count == 0 {
		count = longtest.Runs(2*len(setups), 300)
	}
	for i := range uint64(count) {
		seed := *firstHistory + i
		setup := setupOf(t, seed)
		t.Run(fmt.Sprint("seed ", seed, " ", setup.name), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { newHistory(t, seed, setup).play() })
		})
	}
}

const (
	historySteps = 30
	// agreeTime is how long members that can reach each other may disagree.
	agreeTime = 3 * time.Minute
	// burstKeys is the usual size of a burst. The model has its first and last key.
	burstKeys = 100
)

var historyKeys = []string{"k1", "k2", "k3", "k4", "burst-first", "burst-last"}

// history is a cluster with its model.
type history struct {
	t       *testing.T
	r       *rand.Rand
	net     *memberlisttest.Network
	setup   setup
	costs   costs
	queries queries
	hosts   []*host
	model   model
	begun   time.Time
	log     []string

	maxBytes int // unless 0, the size of the stores, which begin full of tombstones

	splitAt   time.Time      // when the current partition began; zero if there is none
	calmSince int            // changes from this one on were made in a healthy cluster; -1 if it is not healthy
	killed    sync.WaitGroup // closes the nodes of killed processes
}

// host is a computer.
type host struct {
	name   string
	ahead  time.Duration // error of its clock
	side   int           // of a partition
	folder folder        // while no process runs
	backup *folder       // an old copy
	*process
}

// folder is a disk, and what the model knows about it.
type folder struct {
	files    *disktest.FS
	has      knowledge
	ordinary bool // it was written by a process that had the data
}

// process is a running node.
type process struct {
	node   *cluster.Node
	values *cluster.Map[string]
	files  *disktest.FS
	has    knowledge
	rank   rank      // of its next change
	own    []*change // since it has started
}

func newHistory(t *testing.T, seed uint64, setup setup) *history {
	h := &history{
		t: t, setup: setup, r: rand.New(rand.NewPCG(seed, 0)), net: memberlisttest.NewNetwork(t, memberlisttest.WithSeed(seed)),
		model: model{changes: make(map[string][]*change)}, begun: time.Now(), calmSince: -1,
		queries: queries{r: rand.New(rand.NewPCG(seed, 1))},
	}
	wrongClocks := h.oneIn(3)
	for i := range 2 + h.r.IntN(3) {
		x := &host{name: string(rune('a' + i)), folder: folder{files: disktest.New(), has: knowledge{}}}
		if wrongClocks {
			x.ahead = pick(h, 0, 3*time.Second, -3*time.Second, time.Minute, -5*time.Hour, 5*time.Hour)
			h.logf("the clock of %s is %v ahead", x.name, x.ahead)
		}
		h.hosts = append(h.hosts, x)
	}
	if h.oneIn(3) {
		h.logf("the network is slow and loses packets")
		h.net.SetAll(memberlisttest.Conditions{Latency: time.Millisecond, Jitter: 10 * time.Millisecond, Loss: 0.05, Duplicate: 0.02})
	}
	return h
}

func pick[T any](h *history, choices ...T) T { return choices[h.r.IntN(len(choices))] }

func (h *history) oneIn(n int) bool { return h.r.IntN(n) == 0 }

func (h *history) logf(format string, args ...any) {
	h.log = append(h.log, fmt.Sprintf("%10.3f ", time.Since(h.begun).Seconds())+fmt.Sprintf(format, args...))
}

// check ends the history if a call on a host has failed.
func (h *history) check(x *host, err error) {
	if err != nil {
		h.logf("%s: %v", x.name, err)
		h.t.Fatalf("%s: %v\n%s", x.name, err, strings.Join(h.log, "\n"))
	}
}

func (h *history) selected(f func(*host) bool) []*host {
	return slices.DeleteFunc(slices.Clone(h.hosts), func(x *host) bool { return !f(x) })
}

func (h *history) running() []*host {
	return h.selected(func(x *host) bool { return x.process != nil })
}
func (h *history) stopped() []*host {
	return h.selected(func(x *host) bool { return x.process == nil })
}

// reachable returns the other running hosts on the side of x.
func (h *history) reachable(x *host) []*host {
	return h.selected(func(other *host) bool { return other != x && other.process != nil && other.side == x.side })
}

func (h *history) play() {
	defer h.queries.running.Wait()
	defer h.killed.Wait()
	defer func() {
		for _, x := range h.running() {
			h.kill(x)
		}
	}()
	for _, x := range h.hosts[:1+h.r.IntN(len(h.hosts))] {
		h.start(x)
	}
	if h.maxBytes > 0 {
		h.fillWithTombstones(h.hosts[0])
	}
	for range historySteps {
		h.beginQueries()
		h.disturb(h.step)
		h.observe()
	}
	h.partition(1)
	h.disturb(func() { h.start(h.stopped()...) })
	h.settle()
	h.wait(3 * time.Second)
	h.observe()
	h.checkQueries()
	h.checkTraffic()
	if h.maxBytes > 0 {
		h.checkEviction()
	}
	h.checkSmallChanges()
	h.checkSteadyQueries()
}

// disturb calls f, and records if that ends the health of the cluster.
func (h *history) disturb(f func()) {
	begun, wasCalm := time.Now(), h.calmSince >= 0
	f()
	if wasCalm && h.calmSince < 0 {
		h.queries.disturbed = append(h.queries.disturbed, begun)
	}
}

// step makes something happen.
func (h *history) step() {
	x, n := pick(h, h.hosts...), h.r.IntN(100)
	switch {
	case x.process == nil && (n < 50 || len(h.running()) == 0):
		h.restart(x)
	case x.process == nil:
		h.change(pick(h, h.running()...))
	case n < 42:
		h.change(x)
	case n < 44:
		h.burst(x)
	case n < 50:
		h.sync(x)
	case n < 56:
		h.kill(x)
	case n < 61:
		h.close(x)
	case n < 64:
		h.outage()
	case n < 68:
		h.logf("%s: the folder is copied", x.name)
		backup := x.snapshot()
		x.backup = &backup
	case n < 75:
		h.partition(pick(h, 1, 2, 2, 3))
	case n < 81:
		h.partition(1)
		h.settle()
	case n < 99:
		h.wait(pick(h, 10*time.Millisecond, 300*time.Millisecond, 1100*time.Millisecond, 4*time.Second))
	default:
		h.wait(pick(h, 20*time.Second, 80*time.Second))
	}
}

func (h *history) wait(d time.Duration) {
	if len(h.running()) == 0 {
		h.costs.stopped += d
	}
	synctest.Sleep(d)
}

// observe checks what all members show.
func (h *history) observe() {
	for _, x := range h.running() {
		for _, key := range historyKeys {
			value, _ := x.values.Get(key)
			h.check(x, h.model.observe(key, value, x.has))
		}
	}
}

// change makes a random change, sometimes directly before a failure.
func (h *history) change(x *host) *change {
	key, value, ttl := pick(h, historyKeys[:4]...), "", time.Duration(0)
	if !h.oneIn(3) {
		value = fmt.Sprint("v", h.model.count, strings.Repeat(" ", pick(h, 0, 0, 0, 0, 700, 2000)))
		ttl = pick(h, 0, 0, 0, 0, 2*time.Second, 15*time.Second, time.Hour, 24*time.Hour)
	}
	time.Sleep(5 * justAbove)
	return h.put(x, key, value, ttl)
}

// put changes a key, and records that in the model.
func (h *history) put(x *host, key, value string, ttl time.Duration) *change {
	shown, _ := x.values.Get(key)
	c := &change{id: h.model.count, key: key, value: value, rank: x.rank, clock: time.Now().Add(x.ahead)}
	h.model.count++
	h.costs.written += len(value) + entryBytes
	if ttl > 0 {
		c.end = time.Now().Add(ttl)
	}
	if c.rank == weak && slices.ContainsFunc(append(x.own, c), func(own *change) bool { return own.key == key && own.value == "" }) {
		c.rank = uncertain // only a Put of a key without an ordinary entry is weak
	}
	if value == "" {
		h.logf("%s: %v Delete(%s) of %.5q", x.name, c, key, shown)
		h.check(x, x.values.Delete(key))
	} else {
		h.logf("%s: %v PutTTL(%s, %d bytes, %v) over %.5q", x.name, c, key, len(value), ttl, shown)
		h.check(x, x.values.PutTTL(key, value, ttl))
	}
	h.model.record(c, x.has, shown)
	x.own = append(x.own, c)
	return c
}

// burst puts many keys at once.
func (h *history) burst(x *host) {
	time.Sleep(5 * justAbove)
	value := fmt.Sprint("v", h.model.count)
	h.put(x, "burst-first", value, 0)
	count := burstKeys
	if h.oneIn(20) {
		count *= 20
	}
	h.costs.written += count * entryBytes
	for i := range count {
		h.check(x, x.values.Put(fmt.Sprint("burst-", i), value))
	}
	h.put(x, "burst-last", value, 0)
	if h.oneIn(2) {
		h.close(x)
	}
}

// sync calls Sync, which may fail only if the cluster is not healthy.
func (h *history) sync(x *host) {
	ctx, cancel := context.WithTimeout(h.t.Context(), 20*time.Second)
	defer cancel()
	err := x.node.Sync(ctx)
	h.logf("%s: Sync returns %v", x.name, err)
	h.confirm(x, err)
}

// confirm checks the result of Sync or Close.
func (h *history) confirm(x *host, err error) {
	if h.calmSince >= 0 {
		h.check(x, err)
	}
	for _, c := range x.own {
		if _, effective := x.has[c]; err != nil || !effective {
			continue
		}
		x.has.add(c, time.Now())
		others := h.reachable(x)
		if h.calmSince >= 0 && c.id >= h.calmSince && len(others) > 0 && !slices.ContainsFunc(others, func(other *host) bool {
			value, _ := other.values.Get(c.key)
			return len(h.model.explain(c.key, value, knowledge{c: {}})) > 0
		}) {
			h.check(x, fmt.Errorf("no other member has %v", c))
		}
	}
}

// snapshot returns a copy of the folder of a running process.
func (p *process) snapshot() folder {
	synctest.Wait()
	has := p.has.stored()
	for _, c := range p.own {
		if _, stored := has[c]; c.wasDraft && !stored {
			c.rank = uncertain
		}
	}
	written := slices.ContainsFunc(p.own, func(c *change) bool { _, ok := has[c]; return ok && c.isPublished() })
	return folder{files: p.files.AfterKill(), has: has, ordinary: written}
}

// kill ends a process, sometimes by a power failure.
func (h *history) kill(x *host) {
	h.logf("%s: killed", x.name)
	x.folder = x.snapshot()
	if h.oneIn(2) {
		x.folder.files = x.folder.files.AfterPowerFailure(rand.New(rand.NewPCG(h.r.Uint64(), 0)))
	}
	if h.oneIn(2) {
		h.logf("%s: its watchers get no goodbye", x.name)
		h.net.Crash(x.name)
	}
	node := x.node
	if list := node.Memberlist(); list != nil {
		_ = list.Shutdown()
	}
	h.killed.Go(func() { _ = node.Close() })
	x.process, h.calmSince = nil, -1
}

// close calls Close on hosts at the same time.
func (h *history) close(hosts ...*host) {
	errs := concurrently(hosts, func(x *host) error { return x.node.Close() })
	processes := make([]*process, len(hosts))
	for i, x := range hosts {
		processes[i], x.process = x.process, nil
	}
	for i, x := range hosts {
		h.logf("%s: Close returns %v", x.name, errs[i])
		x.process = processes[i]
		h.confirm(x, errs[i])
		x.folder, x.process = x.snapshot(), nil
	}
	h.calmSince = -1
}

func concurrently(hosts []*host, f func(*host) error) []error {
	errs := make([]error, len(hosts))
	var calls sync.WaitGroup
	for i, x := range hosts {
		calls.Go(func() { errs[i] = f(x) })
	}
	calls.Wait()
	return errs
}

// outage stops all members for a while, and starts some or all of them.
func (h *history) outage() {
	if h.oneIn(2) {
		h.close(h.running()...)
	}
	for _, x := range h.running() {
		h.kill(x)
	}
	h.killed.Wait()
	h.wait(pick(h, time.Second, 5*time.Minute, 20*time.Hour, 30*time.Hour))
	if h.oneIn(2) {
		h.start(h.hosts...)
	}
}

// partition divides the hosts at random.
func (h *history) partition(sides int) {
	if !h.splitAt.IsZero() {
		h.model.holdUp(h.splitAt)
	}
	groups := make([][]string, sides)
	for _, x := range h.hosts {
		x.side = h.r.IntN(sides)
		groups[x.side] = append(groups[x.side], x.name)
	}
	h.logf("the sides are %v", groups)
	h.net.Partition(groups...)
	h.splitAt = time.Time{}
	if sides > 1 {
		h.splitAt, h.calmSince = time.Now(), -1
	}
	h.noteContacts()
}

// noteContacts is called when members may meet. One that had no data may have it
// at any time from now on.
func (h *history) noteContacts() {
	for _, x := range h.running() {
		if x.rank == weak && len(h.reachable(x)) > 0 {
			x.rank = uncertain
		}
	}
}

// restart starts a host with its current folder, an old copy or an empty one.
func (h *history) restart(x *host) {
	switch n := h.r.IntN(6); {
	case n == 0:
		h.logf("%s: the folder is lost", x.name)
		x.folder = folder{files: disktest.New(), has: knowledge{}}
	case n <= 2 && x.backup != nil:
		h.logf("%s: the old copy is restored", x.name)
		x.folder = *x.backup
	}
	h.start(x)
}

// create creates the process of a host.
func (h *history) create(x *host) {
	conf := memberlist.DefaultLANConfig()
	conf.EnableCompression = false // to save time
	conf.Name, conf.Transport, conf.Slog = x.name, h.net.Transport(x.name), slog.New(slog.DiscardHandler)
	h.setup.apply(conf)
	var seeds []string
	for _, other := range h.hosts {
		seeds = append(seeds, h.net.Addr(other.name))
	}
	node := cluster.New(conf, cluster.Options{
		MaxBytes: h.maxBytes,
		Dir:      "/node", BootstrapTimeout: 2 * time.Second, Seeds: func(context.Context) ([]string, error) { return seeds, nil },
	})
	x.process = &process{node: node, files: x.folder.files.AfterKill(), has: knowledge{}, rank: uncertain}
	h.costs.nodes = append(h.costs.nodes, node)
	h.check(x, historyQuery.Handle(node, h.queries.handler(x)))
	cluster.SetComputer(node, x.files, x.ahead)
	h.calmSince = -1
	h.noteContacts()
}

// open opens the map of a host, and may make changes at once.
func (h *history) open(x *host) {
	x.values = cluster.OpenMap[string](x.node, "values")
	for h.oneIn(4) {
		h.change(x)
	}
}

// start starts hosts at the same time.
func (h *history) start(hosts ...*host) {
	shared := knowledge{} // what a member certainly receives
	if len(hosts) == 1 {
		shared = h.commonKnowledge(h.reachable(hosts[0]))
	}
	late := len(hosts) == 1 && h.oneIn(5) // the map is opened after Start
	for _, x := range hosts {
		if h.create(x); !late {
			h.open(x)
		}
	}
	ctx, cancel := context.WithTimeout(h.t.Context(), agreeTime)
	defer cancel()
	errs := concurrently(hosts, func(x *host) error { return x.node.Start(ctx) })
	for i, x := range hosts {
		met := errs[i] == nil && x.node.Memberlist().NumMembers() > 1
		h.logf("%s: started, and has met others: %v", x.name, met)
		h.check(x, errs[i])
		if late {
			h.logf("%s: opens the map", x.name)
			x.values = cluster.OpenMap[string](x.node, "values") // TestHistoriesOfLateMaps also changes it at once
		}
		ignored, err := x.values.Wait(ctx)
		h.check(x, err)
		for c := range x.has {
			x.has[c] = time.Now().Add(saveTime)
		}
		maps.Copy(x.has, x.folder.has)
		h.noteRank(x, met && len(hosts) == 1)
		if met && len(hosts) == 1 {
			h.receive(x, shared, ignored)
		}
	}
}

// noteRank sets the rank of the changes of a host that has just started.
func (h *history) noteRank(x *host, met bool) {
	switch {
	case met || x.folder.ordinary:
		x.rank = ordinary
	case len(x.folder.files.Files()) == 0 && len(h.reachable(x)) == 0:
		x.rank = weak
	}
}

// commonKnowledge returns what all of some running hosts have.
func (h *history) commonKnowledge(hosts []*host) knowledge {
	common := knowledge{}
	for i, x := range hosts {
		if i == 0 {
			common = maps.Clone(x.has)
		}
		maps.DeleteFunc(common, func(c *change, _ time.Time) bool {
			_, ok := x.has[c]
			return !ok || c.rank == uncertain && slices.Contains(x.own, c) // it may still be a draft
		})
	}
	return common
}

// receive records that a new member has the data, and checks its drafts.
func (h *history) receive(x *host, shared knowledge, ignored []string) {
	if len(x.own) > 0 {
		h.logf("%s: Wait returns %v", x.name, ignored)
	}
	byKey := make(map[string][]*change)
	for _, c := range x.own {
		delete(x.has, c)
		byKey[c.key] = append(byKey[c.key], c)
	}
	for c := range shared {
		if !c.mayBeForgotten(time.Now()) {
			x.has.add(c, time.Now().Add(saveTime))
		}
	}
	for key, drafts := range byKey {
		h.check(x, h.model.resolve(drafts, slices.Contains(ignored, key), x.has))
	}
}

// settle waits until the running members agree, and have all that any of them had.
func (h *history) settle() {
	all, hosts := knowledge{}, h.running()
	for _, x := range hosts {
		maps.Copy(all, x.has)
	}
	for begun, pause := time.Now(), 100*time.Millisecond; ; pause = min(2*pause, time.Second) {
		h.wait(pause)
		x, err := h.disagreement(hosts, all)
		if err == nil {
			break
		}
		if time.Since(begun) > agreeTime {
			h.check(x, fmt.Errorf("after %v: %w", agreeTime, err))
		}
	}
	h.logf("all agree")
	if len(hosts) > 1 {
		for _, x := range hosts {
			_, err := x.values.Wait(h.t.Context())
			h.check(x, err)
			x.rank = ordinary
		}
	}
	if h.calmSince < 0 {
		h.calmSince = h.model.count
	}
}

// disagreement returns a host that is not up to date, and the reason.
func (h *history) disagreement(hosts []*host, all knowledge) (*host, error) {
	for _, x := range hosts {
		if n := len(x.node.Members(cluster.Filter{Status: cluster.Serving})); n != len(hosts) || x.node.Memberlist().NumMembers() != n {
			return x, fmt.Errorf("it lists %v, and has the status of %v", x.node.Memberlist().Members(), x.node.Members(cluster.Filter{}))
		}
		for _, key := range historyKeys {
			if value, _ := x.values.Get(key); len(h.model.explain(key, value, all)) == 0 {
				return x, h.model.observe(key, value, all)
			}
		}
	}
	for _, x := range hosts[min(1, len(hosts)):] {
		if !maps.Equal(maps.Collect(x.values.All()), maps.Collect(hosts[0].values.All())) {
			return x, errors.New("it has other values than " + hosts[0].name)
		}
	}
	return nil, nil
}
