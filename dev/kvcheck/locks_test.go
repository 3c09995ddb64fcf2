package kvcheck

// This file checks cluster.Locks under the same faults. Two callbacks of a key must never
// run at once, if each returns within the 3 seconds that it has after its cancellation.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/memberlist/memberlist/cluster"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

const (
	// lockKeys is so many that each voter usually owns some, and so few that they are contended.
	lockKeys = 6
	// maxWindDown is how long a callback may go on after its cancellation.
	maxWindDown = 2990 * time.Millisecond
	// brokenLock begins the error of a history that breaks a promise of Locks.Do.
	brokenLock = "a lock is broken"
)

// usualLockFaults run unless the tests explore, or a flag chooses.
var usualLockFaults = []string{"deploy", "lost-host", "lossy", "stall", "rivals", "power"}

func TestLockHistories(t *testing.T) {
	runsAll := longtest.Exploring() || *histories > 0
	for _, f := range faults {
		if f.name != *onlyFault && (*onlyFault != "" || !runsAll && !slices.Contains(usualLockFaults, f.name)) {
			continue
		}
		t.Run(f.name, func(t *testing.T) {
			if *histories == 0 {
				longtest.Require(t)
			}
			var holds, losses int
			longtest.ForEachSeed(t, cmp.Or(*histories, longtest.Runs(1, 20)), func(t *testing.T, seed uint64) {
				l := new(lockHistory)
				w, stuck := play(t, seed, l.checkingRecovery(f), planted{locks: l})
				if err := cmp.Or(l.err, stuck); err != nil {
					t.Errorf("%v\nThe faults:\n%s", err, strings.Join(w.events, "\n"))
				}
				holds, losses = holds+l.holds, losses+l.losses
			})
			t.Logf("%d callbacks have run, of which %d have lost their lock", holds, losses)
		})
	}
}

// lockHistory makes random calls of Locks.Do on all processes, and checks their callbacks.
type lockHistory struct {
	isResting atomic.Bool // no further random call begins

	mu            sync.Mutex
	ofClient      *cluster.Locks
	latest        [lockKeys]*lockHolder
	holds, losses int
	err           error // the first broken promise
}

// lockHolder is one run of a callback.
type lockHolder struct {
	process     *process
	token       uint64
	hasReturned bool
}

// open gives a process locks before it starts. It calls them until ctx is done.
func (l *lockHistory) open(ctx context.Context, w *world, p *process, o cluster.KVOptions) {
	w.isQuiet.Store(true)
	locks := cluster.OpenLocks(p.node, "locks", o)
	if p.name == w.client.name {
		l.ofClient = locks
	}
	for range 3 {
		r := rand.New(rand.NewPCG(w.r.Uint64(), 0))
		w.running.Go(func() {
			for <-p.started; ctx.Err() == nil; time.Sleep(within(r, time.Second)) {
				if !l.isResting.Load() {
					l.call(w, p, locks, r)
				}
			}
		})
	}
}

func within(r *rand.Rand, d time.Duration) time.Duration { return time.Duration(r.Int64N(int64(d))) }

// call makes one random call. Some give up while their request is on its way, and some
// hold their lock beyond its TTL. Only Close cancels them at the end of their process.
func (l *lockHistory) call(w *world, p *process, locks *cluster.Locks, r *rand.Rand) {
	key := r.IntN(lockKeys)
	patience := within(r, []time.Duration{10 * time.Millisecond, 4 * time.Second, 20 * time.Second}[r.IntN(3)])
	work := within(r, []time.Duration{10 * time.Millisecond, time.Second, 30 * time.Second}[r.IntN(2+key%2)])
	windDown := []time.Duration{0, maxWindDown}[r.IntN(2)]
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	giveUp := time.AfterFunc(patience, cancel)
	defer giveUp.Stop()
	hasRun, isLost := false, false
	err := locks.Do(ctx, fmt.Sprint(key), func(ctx context.Context, token uint64) error {
		giveUp.Stop()
		defer l.begin(w, key, &lockHolder{process: p, token: token})()
		select {
		case <-time.After(work):
		case <-ctx.Done():
			time.Sleep(windDown)
		}
		hasRun, isLost = true, context.Cause(ctx) == cluster.ErrLockLost
		return nil
	})
	l.mu.Lock()
	defer l.mu.Unlock()
	if isLost {
		l.losses++
	}
	if saysLost := errors.Is(err, cluster.ErrLockLost); hasRun != (err == nil || saysLost) || isLost && !saysLost || errors.Is(err, cluster.ErrUncertain) {
		l.fail(w, "Do of key %d on %s returns %v; the callback has run: %v, and has lost the lock: %v", key, p.name, err, hasRun, isLost)
	}
}

// begin checks a callback against the previous one. A killed process does nothing any more.
func (l *lockHistory) begin(w *world, key int, h *lockHolder) (end func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch previous := l.latest[key]; {
	case h.process.isKilled.Load():
		return func() {}
	case previous == nil:
	case !previous.hasReturned && !previous.process.isKilled.Load():
		l.fail(w, "%s gets key %d, while %s holds it", h.process.name, key, previous.process.name)
	case h.token <= previous.token:
		l.fail(w, "%s gets key %d with the token %d, after %s with %d", h.process.name, key, h.token, previous.process.name, previous.token)
	}
	l.latest[key] = h
	l.holds++
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		h.hasReturned = true
	}
}

// fail records a broken promise. l.mu is held.
func (l *lockHistory) fail(w *world, format string, args ...any) {
	l.err = cmp.Or(l.err, fmt.Errorf("%s at %.3f: %s", brokenLock, time.Since(w.begun).Seconds(), fmt.Sprintf(format, args...)))
}

// checkingRecovery returns a fault after which the client must get each lock.
func (l *lockHistory) checkingRecovery(f fault) fault {
	inject := f.inject
	f.inject = func(w *world) {
		inject(w)
		l.isResting.Store(true)
		defer l.isResting.Store(false)
		ctx, cancel := context.WithTimeout(context.Background(), 3*time.Minute) // the calls in progress may queue for a key
		defer cancel()
		for key := range lockKeys {
			err := l.ofClient.Do(ctx, fmt.Sprint(key), func(_ context.Context, token uint64) error {
				l.begin(w, key, &lockHolder{process: w.client.process, token: token})()
				return nil
			})
			if err != nil {
				l.mu.Lock()
				l.fail(w, "the client gets no lock after the fault: %v", err)
				l.mu.Unlock()
			}
		}
	}
	return f
}

// Each case changes one line of the library, and runs TestLockHistories with that.
func TestRemovedSafeguardsOfLocksAreFound(t *testing.T) {
	const hold, owner = "cluster/kv_locks_hold.go", "cluster/kv_owner.go"
	for name, c := range map[string]struct{ fault, file, old, new string }{
		"the holder has no margin":    {"rivals", hold, "valid: ttl / 5 * 4", "valid: ttl"},
		"a failed renewal counts":     {"rivals", hold, "h.pause(h.times.renewal / 10)", "expiry.Reset(h.times.valid); h.confirmed.Store(int64(sent))"},
		"a release deletes any key":   {"lossy", hold, "kv.CompareAndDelete, Revision: h.token", "kv.Delete"},
		"Close releases at once":      {"deploy", hold, "h.lose(memberlist.ErrShutdown)", "h.lose(memberlist.ErrShutdown); h.finish()"},
		"any key counts as one's own": {"crash", hold, "state.Value != h.set.value", "false"},
		"a Create does not wait":      {"rivals", owner, "func(c kvRunning) bool { return c.hasRun }", "func(c kvRunning) bool { return !c.MustWrite }"},
	} {
		t.Run(name, func(t *testing.T) {
			overlay := overlayWith(t, "../../"+c.file, c.old, c.new)
			if !longtest.Exploring() {
				t.Skipf("set %s to rebuild the library", longtest.ExploreEnv)
			}
			cmd := exec.Command("go", "test", "-overlay", overlay, "-failfast", "-run", "TestLockHistories", ".", "-fault", c.fault, "-histories", "300")
			if out, _ := cmd.CombinedOutput(); !strings.Contains(string(out), brokenLock) {
				t.Errorf("no violation was found:\n%s", out)
			}
		})
	}
}
