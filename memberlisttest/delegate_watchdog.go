package memberlisttest

// This file runs TestDelegate in a synctest bubble, and ends it if the
// program hangs. That can happen in two ways. If a call waits for a channel, virtual
// time runs on forever. If a goroutine waits for a mutex or a socket, virtual time
// stands still, which only a watcher outside of the bubble can see.

import (
	"fmt"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

const (
	// callTimeout is in virtual time. It exceeds the timeouts of a program's start.
	callTimeout = 5 * time.Minute
	// The watcher counts its checks instead of reading the clock, so it tolerates a
	// process that is stopped or starved.
	checkInterval = time.Second
	blockedChecks = 3  // in a row, in which no goroutine of the bubble could run
	busyChecks    = 20 // in a row, without progress
)

// A watchdog follows the calls of the program, and keeps the first failure.
type watchdog struct {
	failure  atomic.Pointer[failure]
	current  atomic.Pointer[call]   // nil between calls
	progress atomic.Int64           // calls and ticks of virtual time
	bubble   atomic.Pointer[string] // how a goroutine dump names it
}

// A call is one call of the program, or of its node.
type call struct {
	what, member string
	begun        time.Time
}

func (c *call) String() string { return c.what + " on " + c.member }

// supervise calls play in a bubble, and returns its failure, or nil. After a hang,
// the bubble's goroutines stay blocked.
func supervise(t *testing.T, play func(*watchdog)) *failure {
	w, ended := new(watchdog), make(chan struct{})
	go func() {
		defer close(ended)
		defer tolerateLeftGoroutines()
		synctest.Test(t, func(*testing.T) { w.watchVirtualTime(play) })
	}()
	w.watchRealTime(ended)
	return w.failure.Load()
}

// tolerateLeftGoroutines stops the panic of a bubble whose goroutines outlast it. A
// program need not be able to stop what ends with its process.
func tolerateLeftGoroutines() {
	if p := recover(); p != nil && !strings.Contains(fmt.Sprint(p), "main bubble goroutine has exited") {
		panic(p)
	}
}

// report records a failure, unless there is an earlier one.
func (w *watchdog) report(a advice, facts ...string) {
	w.failure.CompareAndSwap(nil, &failure{a, facts})
}

func (w *watchdog) hasFailed() bool { return w.failure.Load() != nil }

// fail reports a failure, and ends the calling goroutine.
func (w *watchdog) fail(a advice, facts ...string) {
	w.report(a, facts...)
	runtime.Goexit()
}

// call calls f, which must not happen concurrently. It turns a panic into a failure,
// because only a failure has a seed.
func (w *watchdog) call(what, member string, f func()) {
	c := &call{what, member, time.Now()}
	w.progress.Add(1)
	w.current.Store(c)
	defer func() {
		w.current.Store(nil)
		if p := recover(); p != nil {
			w.fail(panicked, fmt.Sprintf("%v: %s, in%s", c, quote(fmt.Sprint(p)), showFrames(programFrames(string(debug.Stack())))))
		}
	}()
	f()
}

// watchVirtualTime returns when play has, or when one of its calls takes too long.
func (w *watchdog) watchVirtualTime(play func(*watchdog)) {
	bubble := bubbleName.FindString(string(debug.Stack()))
	w.bubble.Store(&bubble)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		play(w)
	}()
	for ticks := time.Tick(tick); ; w.progress.Add(1) {
		select {
		case <-ended:
			return
		case <-ticks:
		}
		if c := w.current.Load(); c != nil && time.Since(c.begun) > callTimeout {
			w.report(neverReturns, append([]string{"the call: " + c.String()}, show(w.goroutines(), goroutine.isDurable)...)...)
			return
		}
	}
}

func (w *watchdog) watchRealTime(ended <-chan struct{}) {
	var progress int64
	var stalled, blocked int // checks in a row
	for checks := time.Tick(checkInterval); ; {
		select {
		case <-ended:
			return
		case <-checks:
		}
		if latest := w.progress.Load(); latest != progress {
			progress, stalled, blocked = latest, 0, 0
			continue
		}
		all := w.goroutines()
		stalled, blocked = stalled+1, blocked+1
		if len(all) == 0 || slices.ContainsFunc(all, goroutine.isBusy) {
			blocked = 0
		}
		if blocked == blockedChecks || stalled == busyChecks {
			w.reportStandstill(all)
			return
		}
	}
}

func (w *watchdog) reportStandstill(all []goroutine) {
	switch {
	case slices.ContainsFunc(all, goroutine.isBusy):
		w.report(neverWaits, show(all, goroutine.isBusy)...)
	case slices.ContainsFunc(all, goroutine.waitsOutside):
		w.report(waitsOutside, show(all, goroutine.waitsOutside)...)
	default:
		w.report(waitsForLock, slices.Concat(show(all, goroutine.waitsForLock), show(all, goroutine.isDurable))...)
	}
}

// goroutines returns those of the bubble.
func (w *watchdog) goroutines() []goroutine {
	if bubble := w.bubble.Load(); bubble != nil {
		return parseGoroutines(dumpGoroutines(), *bubble)
	}
	return nil
}
