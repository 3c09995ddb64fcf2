package runner

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime/debug"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/rpc"
	"github.com/memberlist/memberlist/internal/cluster/shards"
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
	// ignore the end of their context, counted from the end of the admission.
	// By then, the requests of other members have timed out.
	maxRequestWait = rpc.RequestTTL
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

// run holds the arguments of Shards.Run.
type run struct {
	ctx context.Context
	f   func(context.Context, *Gate)
}

// job is a shard that runs on this member. It ends in four steps: its gate
// ends, the admitted requests return, its context ends, and its function
// returns.
type job struct {
	run      *run
	ctx      context.Context // of the shard
	cancel   context.CancelCauseFunc
	unfollow func() bool   // separates it from the context of Run
	pause    time.Duration // the latest one after an early return; only for the goroutine of the job

	// guarded by Shards.mu
	gate      *Gate     // another one for each call of the function
	stoppedAt time.Time // when it has begun to end; zero before
	retries   bool      // the function has returned early, and is not called at the moment
}

// jobs are the shards that run on this member.
type jobs struct {
	grace    time.Duration // the time that requests get in a planned move; never changes
	running  map[int]*job
	stopping int   // number of those with stoppedAt
	returned []int // no longer in running, but the machine does not know that yet
}

// isIdle reports whether no shard runs on this member. s.mu is held.
func (s *Shards) isIdle() bool { return len(s.jobs.running) == 0 && len(s.jobs.returned) == 0 }

// startJob calls the function of a shard. s.mu is held.
func (s *Shards) startJob(start shards.Start) {
	j := &job{run: s.run}
	// The end of Run is a planned move, so it must not end the context at once.
	j.ctx, j.cancel = context.WithCancelCause(context.WithoutCancel(j.run.ctx))
	j.gate = s.newGate(j.ctx, start.Shard, start.Epoch)
	j.unfollow = context.AfterFunc(j.run.ctx, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.jobs.running[start.Shard] == j {
			s.stopJob(j, context.Cause(j.run.ctx))
		}
	})
	if s.isIdle() && len(s.opts.Voters) > 0 {
		go s.announceProgress()
	}
	s.jobs.running[start.Shard] = j
	s.record.starts++
	go s.work(j, j.gate)
}

// endJobs ends shards. Unless that is planned, it does not wait for their
// requests, because the shards may run elsewhere soon. s.mu is held.
func (s *Shards) endJobs(end shards.End) {
	cause := endCauses[end.Reason]
	isPlanned := end.Reason.IsPlanned()
	hasInterrupted := false
	for shard := range end.Shards.All {
		j := s.jobs.running[shard]
		if j == nil {
			continue
		}
		if !isPlanned && j.ctx.Err() == nil {
			j.cancel(cause)
			hasInterrupted = true
		}
		s.stopJob(j, cause)
	}
	if hasInterrupted { // on a goroutine, because a log that blocks must not delay the next step
		go s.host.Log.Warn(cause.Error(), "shards end", slog.String("shards", s.opts.Name), slog.String("cause", cause.Error()))
	}
}

// stopJob stops the admission of a shard, and ends its context when the
// admitted requests have returned. s.mu is held.
func (s *Shards) stopJob(j *job, cause error) {
	if !j.stoppedAt.IsZero() {
		return
	}
	j.stoppedAt = time.Now()
	s.jobs.stopping++
	j.gate.end()
	if j.gate.admitted == 0 {
		j.cancel(cause)
		return
	}
	go s.awaitRequests(j, j.gate, cause)
}

// awaitRequests gives the requests of a job the grace period, and then ends
// their contexts. The context of the shard ends after they have returned, so
// that the function stores all that they have answered.
func (s *Shards) awaitRequests(j *job, g *Gate, cause error) {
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
	if !isOverWithin(s.jobs.grace) {
		g.cancel(cause)
		isOverWithin(max(maxRequestWait-s.jobs.grace, s.host.usualMove()))
	}
}

// endRequests is called when Close has stopped all jobs. It waits at most
// LeaveTimeout for their requests, and then ends the contexts of these. The
// functions have another LeaveTimeout. They get half of it even if a handler
// ignores its context: otherwise they could store nothing.
func (g *Group) endRequests() {
	waiting, cancel := context.WithTimeout(context.Background(), g.host.LeaveTimeout)
	defer cancel()
	busy := g.jobsWithRequests()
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
		time.AfterFunc(g.host.LeaveTimeout/2, func() { j.cancel(cause) })
	}
}

// jobsWithRequests returns the jobs that have admitted requests, and their gates.
func (g *Group) jobsWithRequests() map[*job]*Gate {
	busy := make(map[*job]*Gate)
	for _, s := range g.opened() {
		s.mu.Lock()
		for _, j := range s.jobs.running {
			if j.gate.admitted > 0 {
				busy[j] = j.gate
			}
		}
		s.mu.Unlock()
	}
	return busy
}

// work calls the function of a job once, and continues on a new goroutine: the
// function may end this one with runtime.Goexit.
func (s *Shards) work(j *job, g *Gate) {
	begun := time.Now()
	defer func() {
		if p := recover(); p != nil {
			s.host.Log.Warn("panic of shards "+s.opts.Name, "the function of a shard panicked", slog.String("shards", s.opts.Name),
				slog.Int("shard", g.Index), slog.String("panic", fmt.Sprint(p)), slog.String("stack", string(debug.Stack())))
		}
		worked := time.Since(begun)
		if s.endGate(j) {
			s.awaitRetry(j, worked)
		}
		<-g.emptied
		if next, ok := s.renewGate(j); ok {
			go s.work(j, next)
		} else {
			s.finishJob(j)
		}
	}()
	if j.ctx.Err() == nil {
		j.run.f(j.ctx, g)
	}
}

// goesOn reports whether the shard of a job shall continue to run. Shards.mu is
// held.
func (j *job) goesOn() bool { return j.stoppedAt.IsZero() && j.run.ctx.Err() == nil }

// endGate is called when the function has returned. Its requests end, because
// their state is gone. endGate reports whether the return was early.
func (s *Shards) endGate(j *job) (isEarly bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	j.gate.end()
	j.gate.cancel(errReturned)
	j.retries = j.goesOn()
	if j.retries {
		s.record.earlyReturns++
	}
	return j.retries
}

// renewGate returns the argument for the next call of the function. ok is false
// if there is none, because the shard ends.
func (s *Shards) renewGate(j *job) (next *Gate, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	j.retries = false
	if !j.goesOn() {
		return next, false
	}
	j.gate = s.newGate(j.ctx, j.gate.Index, j.gate.Epoch)
	return j.gate, true
}

// awaitRetry pauses after an early return, unless the shard ends meanwhile. The
// pauses grow unless the function has worked for a while.
func (s *Shards) awaitRetry(j *job, worked time.Duration) {
	j.pause = min(max(2*j.pause, minRetryPause), maxRetryPause)
	if worked > maxRetryPause {
		j.pause = minRetryPause
	}
	s.host.Log.Warn("return of shards "+s.opts.Name, "the function of a shard has returned before its context ended",
		slog.String("shards", s.opts.Name), slog.Int("shard", j.gate.Index), slog.Duration("retry", j.pause))
	select {
	case <-time.After(j.pause):
	case <-j.ctx.Done():
	}
}

// finishJob tells the machine that the function of a shard has returned.
func (s *Shards) finishJob(j *job) {
	j.unfollow()
	j.cancel(nil)
	s.mu.Lock()
	delete(s.jobs.running, j.gate.Index)
	s.jobs.returned = append(s.jobs.returned, j.gate.Index)
	if !j.stoppedAt.IsZero() {
		s.jobs.stopping--
	}
	isFirst := len(s.jobs.returned) == 1
	moreFollow := s.jobs.stopping > 0
	s.mu.Unlock()
	if !isFirst {
		return
	}
	if moreFollow {
		time.Sleep(collectReturns)
	}
	s.step(func(m *shards.Machine, t shards.Time) *shards.Output {
		returned := shards.SetOf(s.jobs.returned...)
		s.jobs.returned = nil
		return m.Ended(t, returned)
	})
}
