package cluster_test

// This file has the service and the events of TestBadDayHistories.

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/memberlist/memberlist/cluster"
	"github.com/memberlist/memberlist/discover"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

// deposit counts for its key with Put and Sync. Before that, it deposits for the
// keys in its request, which mostly belong to other shards.
var deposit = cluster.ShardQuery[[]string, int]{Name: "deposit"}

// badDays is a fleet under load, and what its shards and clients have seen.
type badDays struct {
	*fleet
	rand      *rand.Rand // only for the goroutine of the test
	hasQuorum bool
	client    *worker        // an observer that never fails
	crashed   chan *worker   // by the function of a shard
	closing   sync.WaitGroup // the nodes of crashed workers

	state sync.Mutex // guards the fields below
	event
	poison  chan struct{}        // closed while shard 0 crashes its process
	stored  map[*worker][]string // what its functions have put in planned moves
	loaded  map[string]bool      // those of the values that a function has started with
	answers [badDayKeys]int      // the number of requests that have succeeded
}

// badDayKeys is the number of clients, each with a key of its own.
const badDayKeys = 8

// event says what may go wrong at the moment. The zero value permits nothing.
type event struct {
	name       string
	victim     *worker // its shards may be lost
	anyVictim  bool    // the same for all workers
	failsCalls bool
	runsTwice  bool // so acknowledged counts may be lost
}

func (b *badDays) current() event {
	b.state.Lock()
	defer b.state.Unlock()
	return b.event
}

func (b *badDays) permit(e event) {
	b.state.Lock()
	defer b.state.Unlock()
	e.name = b.name
	b.event = e
}

func (b *badDays) errorf(format string, args ...any) {
	b.t.Helper()
	b.t.Errorf("%s, %s: %s", time.Now().Format("04:05.000"), b.current().name, fmt.Sprintf(format, args...))
}

// serve makes the shards of a worker handle deposit and long polls.
func (b *badDays) serve(w *worker) {
	counts, memory, work := cluster.OpenMap[int](w.Node, "counts"), cluster.OpenMap[string](w.Node, "memory"), w.work
	w.work = func(ctx context.Context, shard cluster.Shard) {
		before, _ := memory.Get(fmt.Sprint(shard.Index))
		b.noteLoaded(before)
		deposit.Handle(shard, func(ctx context.Context, key string, others []string) (int, error) {
			return depositAt(ctx, w, counts, key, others)
		})
		go longPoll(ctx, w, shard)
		if shard.Index == 0 {
			go b.crashIfPoisoned(ctx, w)
		}
		work(ctx, shard)
		if cause := context.Cause(ctx); errors.Is(cause, cluster.ErrShardLost) {
			b.noteLost(w, shard, cause)
		} else if value := fmt.Sprint(shard.Index, "@", shard.Epoch); memory.Put(fmt.Sprint(shard.Index), value) == nil {
			b.noteStored(w, value)
		}
	}
}

func depositAt(ctx context.Context, w *worker, counts *cluster.Map[int], key string, others []string) (total int, err error) {
	time.Sleep(50 * time.Millisecond) // so that moves and faults meet requests
	if len(others) > 0 {
		if _, err := deposit.Call(ctx, w.jobs, others[0], others[1:]); err != nil {
			return 0, err
		}
	}
	err = counts.Update(key, func(old int, _ bool) (int, error) {
		total = old + 1
		return total, ctx.Err()
	})
	if err != nil {
		return 0, err
	}
	return total, w.Sync(ctx)
}

// longPoll holds a request at a shard until that ends. At every fourth shard, it
// uses up the grace period.
func longPoll(ctx context.Context, w *worker, shard cluster.Shard) {
	key := 0
	for !shard.Has(fmt.Sprint(key)) {
		key++
	}
	w.jobs.Do(ctx, fmt.Sprint(key), func(ctx context.Context, shard cluster.Shard) {
		if shard.Index%4 == 3 {
			<-ctx.Done()
		} else {
			<-shard.Ending()
		}
	})
}

func (b *badDays) crashIfPoisoned(ctx context.Context, w *worker) {
	time.Sleep(300 * time.Millisecond)
	b.state.Lock()
	poison := b.poison
	b.state.Unlock()
	select {
	case <-ctx.Done():
	case <-poison:
		b.crashAtOnce(w)
		b.crashed <- w
	}
}

// crashAtOnce is fleet.crash, but does not wait for the requests of the worker.
func (b *badDays) crashAtOnce(w *worker) {
	b.closing.Go(func() { b.crash(w) })
	time.Sleep(time.Millisecond)
}

func (b *badDays) noteLoaded(value string) {
	b.state.Lock()
	defer b.state.Unlock()
	b.loaded[value] = true
}

func (b *badDays) noteStored(w *worker, value string) {
	b.state.Lock()
	defer b.state.Unlock()
	b.stored[w] = append(b.stored[w], value)
}

// noteLost checks that the trouble of one member stays its own.
func (b *badDays) noteLost(w *worker, shard cluster.Shard, cause error) {
	b.mu.Lock()
	killed := w.killed
	b.mu.Unlock()
	if e := b.current(); !killed && !e.anyVictim && w != e.victim {
		b.errorf("the healthy member %s loses shard %d: %v", w.name, shard.Index, cause)
	}
}

// sendRequests checks that no request fails in a planned move, and that no
// acknowledged count is lost, until stop is called.
func (b *badDays) sendRequests(seed uint64) (stop func()) {
	var acked [badDayKeys]int
	return repeat(badDayKeys, func(key, i int) bool {
		r := rand.New(rand.NewPCG(seed, uint64(i*badDayKeys+key)))
		time.Sleep(time.Duration(r.Int64N(int64(2 * time.Second))))
		others := make([]string, r.IntN(3))
		for i := range others {
			others[i] = fmt.Sprint("other", r.IntN(50))
		}
		before := b.current()
		total, err := deposit.Call(context.Background(), b.client.jobs, fmt.Sprint(key), others)
		switch after := b.current(); {
		case err != nil && !before.failsCalls && !after.failsCalls:
			b.errorf("key %d, then %v: %v", key, others, err)
		case err != nil:
		case total <= acked[key] && !before.runsTwice && !after.runsTwice:
			b.errorf("key %d: the count after %d is %d", key, acked[key], total)
		default:
			acked[key] = total
			b.state.Lock()
			defer b.state.Unlock()
			b.answers[key]++
		}
		return !b.t.Failed()
	})
}

// await sleeps until a condition holds. It ends the test if that takes long.
func (b *badDays) await(what string, holds func() bool) {
	for begun := time.Now(); !holds(); time.Sleep(100 * time.Millisecond) {
		if b.t.Failed() || time.Since(begun) > 3*time.Minute {
			b.t.Fatalf("%s: gave up waiting for %s", b.current().name, what)
		}
	}
}

// awaitAnswers waits until each key has got an answer to a new request.
func (b *badDays) awaitAnswers() {
	answers := func() [badDayKeys]int {
		b.state.Lock()
		defer b.state.Unlock()
		return b.answers
	}
	for key, before := range answers() {
		b.await(fmt.Sprint("answers for key ", key), func() bool { return answers()[key] >= before+2 })
	}
}

// awaitRest waits until each shard runs on its owner alone, and requests
// succeed.
func (b *badDays) awaitRest() {
	b.await("all shards on their owners", func() bool {
		running := 0
		for _, w := range b.all() {
			info := w.InspectShards()[0]
			if len(w.Members(cluster.Filter{Status: cluster.Serving})) != len(b.all()) || len(info.Ending)+len(info.Waiting) > 0 {
				return false
			}
			running += len(info.Running)
		}
		return running == b.count
	})
	b.awaitAnswers()
}

func (b *badDays) restart(w *worker) {
	b.start(w.name, cluster.Options{Seeds: discover.Static(b.net.Addr(b.client.name))})
}

func (b *badDays) upTo(d time.Duration) time.Duration { return time.Duration(b.rand.Int64N(int64(d))) }

// badEvents are what can happen to a worker. Each puts things right again.
var badEvents = map[string]func(*badDays, *worker){
	"update":         (*badDays).update,
	"crash":          (*badDays).crashAndRestart,
	"pause":          (*badDays).pause,
	"cable":          (*badDays).pullCable,
	"cable in Drain": (*badDays).pullCableInDrain,
	"bad shard":      (*badDays).poisonShard,
}

func (b *badDays) update(w *worker) {
	if err := errors.Join(b.drainWithState(w), b.remove(w)); err != nil {
		b.errorf("%v", err)
	}
	b.awaitRest()
	b.restart(w)
}

// drainWithState drains a worker. If that returns nil, the next owners must have
// started with what its functions have stored.
func (b *badDays) drainWithState(w *worker) error {
	b.state.Lock()
	b.stored[w] = nil
	b.state.Unlock()
	ctx, cancel := context.WithTimeout(context.Background(), 15*time.Second)
	defer cancel()
	if err := w.Drain(ctx); err != nil {
		return err
	}
	b.awaitAnswers()
	b.state.Lock()
	missing := slices.DeleteFunc(b.stored[w], func(value string) bool { return b.loaded[value] })
	b.state.Unlock()
	if len(missing) > 0 {
		b.errorf("Drain of %s returns nil, but no owner has started with %v", w.name, missing)
	}
	return nil
}

func (b *badDays) crashAndRestart(w *worker) {
	b.permit(event{failsCalls: true})
	b.crashAtOnce(w)
	time.Sleep(b.upTo(15 * time.Second))
	b.restart(w)
}

// pause lasts less than half a lease, so the worker keeps its shards.
func (b *badDays) pause(w *worker) {
	b.permit(event{failsCalls: true})
	b.net.Pause(w.name)
	time.Sleep(b.upTo(2500 * time.Millisecond))
	b.net.Resume(w.name)
}

func (b *badDays) pullCable(w *worker) {
	b.permit(event{victim: w, failsCalls: true, runsTwice: !b.hasQuorum})
	b.net.Partition([]string{w.name})
	time.Sleep(b.upTo(40 * time.Second))
	b.net.Heal()
}

// pullCableInDrain cuts a worker off while its shards end.
func (b *badDays) pullCableInDrain(w *worker) {
	b.permit(event{victim: w, failsCalls: true, runsTwice: !b.hasQuorum})
	pulled := time.AfterFunc(b.upTo(100*time.Millisecond), func() { b.net.Partition([]string{w.name}) })
	_ = b.drainWithState(w) // either result is right, if it is true
	pulled.Stop()
	b.kill(w)
	b.net.Heal()
	b.restart(w)
}

// poisonShard lets shard 0 crash three processes. Only the second may follow at
// once.
func (b *badDays) poisonShard(*worker) {
	time.Sleep(time.Minute)                                   // the crash of a newer process counts as a bad release
	b.permit(event{anyVictim: b.hasQuorum, failsCalls: true}) // two voters may be down
	close(b.poison)
	first, second := b.awaitCrash(), b.awaitCrash()
	crashedAt := time.Now()
	b.await("a problem", func() bool {
		return slices.ContainsFunc(b.all(), func(w *worker) bool { return strings.Contains(w.InspectShards()[0].Problem, "shard 0") })
	})
	var restarts sync.WaitGroup
	restarts.Go(func() { b.restart(first) })
	restarts.Go(func() { b.restart(second) })
	third := b.awaitCrash()
	if waited := time.Since(crashedAt); waited < 3*time.Second {
		b.errorf("the shard crashes its third process after %v", waited)
	}
	b.state.Lock()
	b.poison = make(chan struct{})
	b.state.Unlock()
	restarts.Wait()
	b.restart(third)
}

func (b *badDays) awaitCrash() *worker {
	b.await("a crash", func() bool { return len(b.crashed) > 0 })
	return <-b.crashed
}

// playBadDays starts five workers and a client, and lets events happen to random
// workers, one at a time. A long test has each of them.
func (f *fleet) playBadDays(seed uint64, r *rand.Rand) {
	b := &badDays{
		fleet: f, rand: r, hasQuorum: len(f.options) > 1, crashed: make(chan *worker, 16),
		poison: make(chan struct{}), stored: make(map[*worker][]string), loaded: make(map[string]bool),
	}
	f.service = b.serve
	f.startAll(5, func(*worker) {})
	b.client = f.startGateway("client")
	defer b.closing.Wait()
	defer b.sendRequests(seed)()
	b.awaitRest()
	names := slices.Sorted(maps.Keys(badEvents))
	for _, i := range r.Perm(len(names))[:longtest.Pick(2, len(names))] {
		time.Sleep(11 * time.Second) // a failure sooner after the last one counts against the shards
		w := f.get(fmt.Sprint("n", r.IntN(5)))
		b.state.Lock()
		b.event = event{name: names[i] + " of " + w.name}
		b.state.Unlock()
		badEvents[names[i]](b, w)
		time.Sleep(time.Second)
		b.awaitRest()
		if b.current().runsTwice {
			f.mu.Lock()
			f.overlaps = nil
			f.mu.Unlock()
		}
		f.wantOnce()
	}
}
