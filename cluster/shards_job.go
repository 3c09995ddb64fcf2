package cluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime/debug"
	"time"

	"github.com/memberlist/memberlist/internal/shared/shards"
)

const (
	// minRetryPause and maxRetryPause are the first and the longest pause before a
	// function that has returned early is called again.
	minRetryPause = time.Second
	maxRetryPause = 30 * time.Second
	// collectReturns is how long the return of a function waits for those of other
	// canceled ones, so that the next owner gets one message for many.
	collectReturns = time.Millisecond
)

// endCauses are the causes with which the contexts of shards end.
var endCauses = [...]error{
	shards.Moved:      errors.New("cluster: the shard moves to another member"),
	shards.Unassigned: errors.New("cluster: the shard has no owner any more"),
	shards.Superseded: errors.New("cluster: the shard has run with a higher epoch elsewhere"),
	shards.LeaseEnded: errors.New("cluster: no majority of the voters has confirmed this member"),
	shards.Paused:     errors.New("cluster: the process was paused"),
	shards.Closed:     errors.New("cluster: the node is closed"),
}

// runner holds the arguments of Shards.Run.
type runner struct {
	ctx context.Context
	f   func(context.Context, Shard)
}

// job is a shard that runs on this member.
type job struct {
	runner // with the context of the shard
	shard  Shard
	cancel context.CancelCauseFunc
	pause  time.Duration // the latest one after an early return; only for the goroutine of the job

	// guarded by Shards.mu
	canceledAt time.Time // when the machine has ended it; zero before
	retries    bool      // the function has returned early, and is not called at the moment
}

// jobs are the shards that run on this member.
type jobs struct {
	running  map[int]*job
	canceled int   // number of those with canceledAt
	returned []int // no longer in running, but the machine does not know that yet
}

// isIdle reports whether no shard runs on this member. s.mu is held.
func (s *Shards) isIdle() bool { return len(s.jobs.running) == 0 && len(s.jobs.returned) == 0 }

// startJob calls the function of a shard. s.mu is held.
func (s *Shards) startJob(start shards.Start) {
	j := &job{runner: *s.runner, shard: Shard{start.Shard, s.opts.Count, start.Epoch, s}}
	j.ctx, j.cancel = context.WithCancelCause(j.ctx)
	s.jobs.running[start.Shard] = j
	s.record.starts++
	go s.work(j)
}

// cancelJobs ends the contexts of shards. s.mu is held.
func (s *Shards) cancelJobs(end shards.End) {
	cause := endCauses[end.Reason]
	for shard := range end.Shards.All {
		if j := s.jobs.running[shard]; j != nil {
			j.canceledAt = time.Now()
			j.cancel(cause)
			s.jobs.canceled++
		}
	}
	if end.Reason == shards.Superseded || end.Reason == shards.LeaseEnded || end.Reason == shards.Paused {
		go s.node.log.Warn(cause.Error(), "shards end", // a log that blocks must not delay the next step
			slog.String("shards", s.opts.Name), slog.String("cause", cause.Error()))
	}
}

// work calls the function of a job once, and continues on a new goroutine: the
// function may end this one with runtime.Goexit.
func (s *Shards) work(j *job) {
	begun := time.Now()
	defer func() {
		if p := recover(); p != nil {
			s.node.log.Warn("panic of shards "+s.opts.Name, "the function of a shard panicked", slog.String("shards", s.opts.Name),
				slog.Int("shard", j.shard.Index), slog.String("panic", fmt.Sprint(p)), slog.String("stack", string(debug.Stack())))
		}
		if j.ctx.Err() == nil && s.awaitRetry(j, time.Since(begun)) {
			go s.work(j)
		} else {
			s.finishJob(j)
		}
	}()
	if j.ctx.Err() == nil {
		j.f(j.ctx, j.shard)
	}
}

// awaitRetry pauses after an early return. It returns false if the shard ends
// meanwhile. The pauses grow unless the function has worked for a while.
func (s *Shards) awaitRetry(j *job, worked time.Duration) bool {
	if j.pause = min(max(2*j.pause, minRetryPause), maxRetryPause); worked > maxRetryPause {
		j.pause = minRetryPause
	}
	s.setRetries(j, true)
	defer s.setRetries(j, false)
	s.node.log.Warn("return of shards "+s.opts.Name, "the function of a shard has returned before its context ended",
		slog.String("shards", s.opts.Name), slog.Int("shard", j.shard.Index), slog.Duration("retry", j.pause))
	select {
	case <-time.After(j.pause):
		return true
	case <-j.ctx.Done():
		return false
	}
}

func (s *Shards) setRetries(j *job, retries bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if j.retries = retries; retries {
		s.record.earlyReturns++
	}
}

// finishJob tells the machine that the function of a shard has returned.
func (s *Shards) finishJob(j *job) {
	j.cancel(nil)
	s.mu.Lock()
	delete(s.jobs.running, j.shard.Index)
	s.jobs.returned = append(s.jobs.returned, j.shard.Index)
	if !j.canceledAt.IsZero() {
		s.jobs.canceled--
	}
	isFirst, moreFollow := len(s.jobs.returned) == 1, s.jobs.canceled > 0 || j.canceledAt.IsZero()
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
