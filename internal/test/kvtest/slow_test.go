package kvtest

// This file tests voters that are slow to store a change.

import (
	"context"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/memberlist/memberlist/cluster"
)

var withDir = cluster.Options{Dir: "/data"}

// hang blocks the disks of some members until the result is called, or the test ends.
func (f *fleet) hang(names ...string) (repair func()) {
	ctx, repair := context.WithCancel(f.t.Context())
	for _, name := range names {
		f.disks[name].Before(func(string, string) error { <-ctx.Done(); return nil })
	}
	return repair
}

// fail makes the disks of some members fail until the result is called.
func (f *fleet) fail(names ...string) (repair func()) {
	ctx, repair := context.WithCancel(f.t.Context())
	for _, name := range names {
		f.disks[name].Before(func(op, _ string) error {
			if op == "write" && ctx.Err() == nil {
				return syscall.EIO
			}
			return nil
		})
	}
	return repair
}

// forSicknesses runs a test with failing disks, and with hanging ones.
func forSicknesses(t *testing.T, test func(t *testing.T, f *fleet, sicken func(...string) (repair func()))) {
	for name, sicken := range map[string]func(*fleet, ...string) func(){"failing": (*fleet).fail, "hanging": (*fleet).hang} {
		t.Run(name, func(t *testing.T) {
			run(t, func(t *testing.T, f *fleet) {
				test(t, f, func(names ...string) func() { return sicken(f, names...) })
			})
		})
	}
}

func within(t *testing.T, d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), d)
	t.Cleanup(cancel)
	return ctx
}

// addToAll adds 1 to all keys at once.
func addToAll(ctx context.Context, t *testing.T, c counting, wantErr error) {
	t.Helper()
	forKeys(func(key string) { want(t, errOf(c.Add(ctx, key, 1, 0)), wantErr) })
}

// The stall outlasts the lease, the default timeout, and the limit of a query's handler.
func TestCallWaitsForSlowMajorityUntilItsDeadline(t *testing.T) {
	run(t, func(t *testing.T, f *fleet) {
		a, _, _ := f.startVoters(withDir)
		const stall = 35 * time.Second
		time.AfterFunc(stall, f.hang(voters...))
		go func() { // it must not wait as long as the calls beside it
			begun := time.Now()
			forKeys(func(key string) { want(t, errOf(a.Add(t.Context(), key+" more", 1, 0)), cluster.ErrUncertain) })
			if took := time.Since(begun); (took - 10*time.Second).Abs() > 10*time.Millisecond {
				t.Errorf("calls without a deadline take %v, want 10s", took)
			}
		}()
		addToAll(within(t, stall+time.Second), t, a, nil)
		wantCounts(t, a, 1)
	})
}

func TestCallWaitsThroughCompaction(t *testing.T) {
	run(t, func(t *testing.T, f *fleet) {
		a, _, _ := f.startVoters(withDir)
		var compactions atomic.Int32
		for _, disk := range f.disks {
			disk.Before(func(op, name string) error {
				if op == "sync" && strings.HasSuffix(name, "data.new") {
					compactions.Add(1)
					time.Sleep(4 * time.Second)
				}
				return nil
			})
		}
		want(t, errOf(a.Add(t.Context(), "erased", 1, 0)), nil)
		want(t, a.Delete(t.Context(), "erased"), nil)
		time.Sleep(31 * time.Second)
		if got := compactions.Load(); got != 3 {
			t.Fatalf("%d voters compact, want all", got)
		}
		addToAll(t.Context(), t, a, nil)
	})
}

func TestOneSickDiskFailsNoCall(t *testing.T) {
	forSicknesses(t, func(t *testing.T, f *fleet, sicken func(...string) func()) {
		_, b, _ := f.startVoters(withDir)
		sicken("a")
		const rounds = 16
		for range rounds {
			addToAll(within(t, time.Second), t, b, nil)
			time.Sleep(time.Second)
		}
		wantCounts(t, b, rounds)
	})
}

// The healthy voter's receipt must not count for the owner as well.
func TestOneHealthyDiskConfirmsNothing(t *testing.T) {
	run(t, func(t *testing.T, f *fleet) {
		_, _, c := f.startVoters(withDir)
		f.fail("a", "b")
		addToAll(within(t, 3*time.Second), t, c, cluster.ErrUncertain)
	})
}

func TestCallsEndSoonAfterDisksRecover(t *testing.T) {
	run(t, func(t *testing.T, f *fleet) {
		_, _, c := f.startVoters(withDir)
		const failure = 18 * time.Second
		time.AfterFunc(failure, f.fail(voters...))
		addToAll(within(t, failure+2*time.Second), t, c, nil)
		wantCounts(t, c, 1)
	})
}
