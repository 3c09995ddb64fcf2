package runner

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"runtime/debug"
	"slices"
	"sync"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/rpc"
	"github.com/memberlist/memberlist/internal/cluster/shards"
	"github.com/memberlist/memberlist/internal/util/logging"
)

const (
	// minRetryPause and maxRetryPause are the first and the longest pause
	// before a function that has returned early is called again. They keep it
	// from flooding the log or a database that has failed.
	minRetryPause = time.Second
	maxRetryPause = 30 * time.Second
	// collectReturns is how long the return of a function waits for those of
	// other canceled ones, so that the next owner gets one message for many.
	collectReturns = time.Millisecond
	// maxRequestWait is how long the context of a shard waits for handlers that
	// ignore the end of their context, counted from the end of the admission. By
	// then, the requests of other members have timed out. The context is
	// canceled anyway after these 30 seconds, or in Close, so the callback may
	// save its state before such a handler changes it.
	maxRequestWait = rpc.RequestTTL
	// returnTimeout is the time after which a function that ignores the end of
	// its context is a problem. It is twice the default of
	// Options.LeaveTimeout.
	returnTimeout = 10 * time.Second
)

// ErrShardLost is the cause of the context of a shard that ends without a
// planned move.
var ErrShardLost = errors.New("cluster: the shard was lost")

// errReturned is the cause of the contexts of requests whose function has
// returned.
var errReturned = errors.New("cluster: the function of the shard has returned")

// lostError is an ErrShardLost with a more exact text.
type lostError string

// Error implements error.
func (e lostError) Error() string { return string(e) }

// Is reports that the error is an ErrShardLost.
func (lostError) Is(target error) bool { return target == ErrShardLost }

// endCauses are the causes with which the contexts of shards end.
var endCauses = [...]error{
	shards.Moved:      errors.New("cluster: the shard moves to another member"),
	shards.Unassigned: errors.New("cluster: the shard has no owner any more"),
	shards.Closed:     errors.New("cluster: the node is closed"),
	shards.Renewed:    errors.New("cluster: the shard starts again with a higher epoch"),
	shards.Superseded: lostError("cluster: the shard has run elsewhere, or with a higher epoch"),
	shards.LeaseEnded: lostError("cluster: no majority of the voters has confirmed this member"),
	shards.Paused:     lostError("cluster: the process was paused"),
}

// endCause returns one of endCauses. Of those that a KV's user sees, one names shards.
func endCause(of Subject, reason shards.Reason) error {
	if _, isKV := of.KV(); isKV && reason == shards.Superseded {
		return lostError("cluster: another member has served the same keys")
	}
	return endCauses[reason]
}

// run holds the arguments of Shards.Run.
type run struct {
	shards        *Shards
	ctx, draining context.Context
	f             func(context.Context, *Gate)
}

// isWilling reports whether shards can start. That ends with the context of
// Run, before Run has announced it. r is nil unless Run is in progress.
func (r *run) isWilling() bool { return r != nil && r.ctx.Err() == nil }

// job is a shard that runs on this member. It ends in four steps: its gate
// ends, the admitted requests return, its context ends, and its function
// returns.
type job struct {
	run      *run
	epoch    uint64
	ctx      context.Context // of the shard
	cancel   context.CancelCauseFunc
	unfollow func() bool   // separates it from the context of Run
	pause    time.Duration // the latest one after an early return; only for the goroutine of the job

	// guarded by jobs.mu
	gate      *Gate     // another one for each call of the function
	stoppedAt time.Time // when it has begun to end; zero before
	retries   bool      // the function has returned early, and is not called at the moment
}

// jobs calls the functions of the shards that run on this member, and ends
// them. It is safe for concurrent use.
type jobs struct {
	name      string        // of the shards
	grace     time.Duration // the time that requests get in a planned move
	admission *admission
	log       *logging.Limiter
	ended     func(shards.Set) // is told of jobs that have ended, with no lock held

	mu       sync.Mutex // taken before admission.mu
	running  map[int]*job
	stopping int   // number of those with stoppedAt
	returned []int // no longer in running, and not yet passed to ended

	starts, earlyReturns uint64
}

// start calls the function of a shard.
func (js *jobs) start(r *run, start shards.Start) {
	js.mu.Lock()
	defer js.mu.Unlock()
	j := &job{run: r, epoch: start.Epoch}
	// The end of Run is a planned move, so it must not end the context at once.
	j.ctx, j.cancel = context.WithCancelCause(context.WithValue(context.WithoutCancel(j.run.ctx), jobKey{}, j))
	j.gate = js.admission.newGate(j.ctx, start.Shard, start.Epoch)
	j.unfollow = context.AfterFunc(j.run.ctx, func() {
		js.mu.Lock()
		defer js.mu.Unlock()
		if js.running[start.Shard] == j {
			js.stopLocked(j, context.Cause(j.run.ctx))
		}
	})
	js.running[start.Shard] = j
	js.starts++
	go js.work(j, j.gate)
}

// end ends shards. Unless that is planned, it does not wait for their
// requests, because the shards may run elsewhere soon.
func (js *jobs) end(end shards.End) {
	js.mu.Lock()
	defer js.mu.Unlock()
	cause := endCause(Subject(js.name), end.Reason)
	isPlanned := end.Reason.IsPlanned()
	hasInterrupted := false
	for shard := range end.Shards.All {
		j := js.running[shard]
		if j == nil {
			continue
		}
		if !isPlanned && j.ctx.Err() == nil {
			j.cancel(cause)
			hasInterrupted = true
		}
		js.stopLocked(j, cause)
	}
	if hasInterrupted { // on a goroutine, because a log that blocks must not delay the next step
		go js.logEnd(end.Reason)
	}
}

// logEnd logs that shards have ended without a planned move.
func (js *jobs) logEnd(reason shards.Reason) {
	of := Subject(js.name)
	cause := endCause(of, reason).Error()
	js.log.Warn(cause, of.Say("shards end", "this node stops serving keys of a KV"), of.attr(), slog.String("cause", cause))
}

// stopLocked stops the admission of a shard, and ends its context when the
// admitted requests have returned.
func (js *jobs) stopLocked(j *job, cause error) {
	if !j.stoppedAt.IsZero() {
		return
	}
	j.stoppedAt = time.Now()
	js.stopping++
	j.gate.end()
	if !j.gate.isBusy() {
		j.cancel(cause)
		return
	}
	go js.awaitRequests(j, j.gate, cause)
}

// awaitRequests gives the requests of a job the grace period, and then ends
// their contexts. The context of the shard ends after they have returned, so
// that the function stores all that they have answered.
func (js *jobs) awaitRequests(j *job, g *Gate, cause error) {
	defer j.cancel(cause)
	isOverWithin := func(d time.Duration) bool {
		select {
		case <-g.emptied:
		case <-j.ctx.Done():
		case <-time.After(d):
			return false
		}
		return true
	}
	if !isOverWithin(js.grace) {
		g.cancel(cause)
		isOverWithin(max(maxRequestWait-js.grace, js.admission.transit))
	}
}

// endRequests is called when Close has stopped all jobs. It waits at most
// timeout for the requests of the busy ones, and then cancels them. The
// functions have another timeout. They get half of it even if a handler ignores
// its context: otherwise they could store nothing.
func endRequests(busy map[*job]*Gate, timeout time.Duration) {
	waiting, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	for _, gate := range busy {
		select {
		case <-gate.emptied:
		case <-gate.ctx.Done():
		case <-waiting.Done():
		}
	}
	cause := endCauses[shards.Closed]
	for j, gate := range busy {
		gate.cancel(cause)
		time.AfterFunc(timeout/2, func() { j.cancel(cause) })
	}
}

// busy returns the jobs that have admitted requests, and their gates.
func (js *jobs) busy() map[*job]*Gate {
	js.mu.Lock()
	defer js.mu.Unlock()
	busy := make(map[*job]*Gate)
	for _, j := range js.running {
		if j.gate.isBusy() {
			busy[j] = j.gate
		}
	}
	return busy
}

// work calls the function of a job once, and continues on a new goroutine: the
// function may end this one with runtime.Goexit.
func (js *jobs) work(j *job, g *Gate) {
	begun := time.Now()
	defer func() {
		if p := recover(); p != nil {
			js.log.Warn("panic of shards "+js.name, "the function of a shard panicked", slog.String("shards", js.name),
				slog.Int("shard", g.Index), slog.String("panic", fmt.Sprint(p)), slog.String("stack", string(debug.Stack())))
		}
		worked := time.Since(begun)
		if js.endGate(j) {
			js.awaitRetry(j, worked)
		}
		<-g.emptied
		if next, ok := js.renewGate(j); ok {
			go js.work(j, next)
		} else {
			js.finish(j)
		}
	}()
	if j.ctx.Err() == nil {
		j.run.f(j.ctx, g)
	}
}

// goesOn reports whether the shard of a job shall continue to run. jobs.mu is
// held.
func (j *job) goesOn() bool { return j.stoppedAt.IsZero() && j.run.ctx.Err() == nil }

// endGate is called when the function has returned. Its requests end, because
// their state is gone. endGate reports whether the return was early.
func (js *jobs) endGate(j *job) (isEarly bool) {
	js.mu.Lock()
	defer js.mu.Unlock()
	j.gate.end()
	j.gate.cancel(errReturned)
	j.retries = j.goesOn()
	if j.retries {
		js.earlyReturns++
	}
	return j.retries
}

// renewGate returns the argument for the next call of the function. ok is false
// if there is none, because the shard ends.
func (js *jobs) renewGate(j *job) (next *Gate, ok bool) {
	js.mu.Lock()
	defer js.mu.Unlock()
	j.retries = false
	if !j.goesOn() {
		return next, false
	}
	j.gate = js.admission.newGate(j.ctx, j.gate.Index, j.gate.Epoch)
	return j.gate, true
}

// awaitRetry pauses after an early return, unless the shard ends meanwhile. The
// pauses grow unless the function has worked for a while.
func (js *jobs) awaitRetry(j *job, worked time.Duration) {
	j.pause = min(max(2*j.pause, minRetryPause), maxRetryPause)
	if worked > maxRetryPause {
		j.pause = minRetryPause
	}
	js.log.Warn("return of shards "+js.name, "the function of a shard has returned before its context ended",
		slog.String("shards", js.name), slog.Int("shard", j.gate.Index), slog.Duration("retry", j.pause))
	select {
	case <-time.After(j.pause):
	case <-j.ctx.Done():
	}
}

// finish reports that the function of a shard has returned.
func (js *jobs) finish(j *job) {
	j.unfollow()
	j.cancel(nil)
	js.mu.Lock()
	js.admission.remove(j.gate.Index)
	delete(js.running, j.gate.Index)
	js.returned = append(js.returned, j.gate.Index)
	if !j.stoppedAt.IsZero() {
		js.stopping--
	}
	isFirst := len(js.returned) == 1
	moreFollow := js.stopping > 0
	js.mu.Unlock()
	if !isFirst {
		return
	}
	if moreFollow {
		time.Sleep(collectReturns)
	}
	js.mu.Lock()
	returned := shards.SetOf(js.returned...)
	js.returned = nil
	js.mu.Unlock()
	js.ended(returned)
}

// has reports whether a shard has a job.
func (js *jobs) has(shard int) bool {
	js.mu.Lock()
	defer js.mu.Unlock()
	return js.running[shard] != nil
}

// describe sets the fields of info that are about jobs.
func (js *jobs) describe(info *Info) {
	js.mu.Lock()
	defer js.mu.Unlock()
	info.Starts, info.EarlyReturns = js.starts, js.earlyReturns
	for _, shard := range slices.Sorted(maps.Keys(js.running)) {
		if j := js.running[shard]; j.goesOn() {
			info.Running = append(info.Running, j.gate)
		} else {
			info.Ending = append(info.Ending, shard)
		}
	}
}

// problem describes jobs that are stuck, or returns "".
func (js *jobs) problem() string {
	js.mu.Lock()
	defer js.mu.Unlock()
	var hanging, serving, retrying []int
	for shard, j := range js.running {
		switch {
		case j.retries:
			retrying = append(retrying, shard)
		case j.stoppedAt.IsZero() || time.Since(j.stoppedAt) <= returnTimeout:
		case j.gate.isBusy():
			serving = append(serving, shard)
		default:
			hanging = append(hanging, shard)
		}
	}
	switch _, isKV := Subject(js.name).KV(); {
	case isKV && len(hanging)+len(serving) > 0:
		return "some keys cannot move, because calls for them do not return"
	case len(hanging) > 0:
		return fmt.Sprintf("%d cannot move, such as shard %d, because their function does not return although its context has ended", len(hanging), slices.Min(hanging))
	case len(serving) > 0:
		return fmt.Sprintf("%d cannot move, such as shard %d, because the handler of a request does not return", len(serving), slices.Min(serving))
	case len(retrying) > 0:
		return fmt.Sprintf("%d do no work, such as shard %d, because their function has returned before its context ended", len(retrying), slices.Min(retrying))
	}
	return ""
}
