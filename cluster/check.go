package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/owners"
	"github.com/memberlist/memberlist/internal/core/diagnose"
)

const (
	// errorEvery is the number of failures after which the error is announced
	// again, because it may have changed. Its text may differ in each call, and
	// each announcement goes to all members: by default, twice a minute.
	errorEvery = 30
	// maxCheckError is the number of bytes of an error that are announced. All
	// members store them, and two lines are enough to name a cause.
	maxCheckError = 200
	// maxHangingChecks limits the goroutines of checks that ignore their
	// context. At the limit, the check fails without a call. With the default
	// timeout, only calls that hang for half a minute reach it, not slow ones.
	maxHangingChecks = 16
)

// checker calls Options.Check.
type checker struct {
	check    func(context.Context) error
	interval time.Duration
	timeout  time.Duration
	running  atomic.Int32 // number of calls that have not returned
}

// call calls the check once. It returns after the timeout even if the check
// does not.
func (c *checker) call(ctx context.Context) error {
	if c.running.Load() >= maxHangingChecks {
		return fmt.Errorf("%d calls of the check have not returned", maxHangingChecks)
	}
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	result := make(chan error, 1)
	c.running.Add(1)
	go func() {
		err := errors.New("the check has ended its goroutine")
		defer func() {
			if p := recover(); p != nil {
				err = fmt.Errorf("the check panicked: %v", p)
			}
			c.running.Add(-1)
			result <- err
		}()
		err = c.check(ctx)
	}()
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		return fmt.Errorf("the check has not returned within %v", c.timeout)
	}
}

// checkResult is the result of a check, with times since the first one began.
type checkResult struct {
	owners.Result
	err error
}

// repeat sends the result of a check at each interval, or less often if the
// check is slow, until ctx is done.
func (c *checker) repeat(ctx context.Context, first time.Time, results chan<- checkResult) {
	for ctx.Err() == nil {
		next := time.After(c.interval)
		begun := time.Since(first)
		err := c.call(ctx)
		select {
		case results <- checkResult{owners.Result{Begun: begun, Returned: time.Since(first), Failed: err != nil}, err}:
		case <-ctx.Done():
		}
		select {
		case <-next:
		case <-ctx.Done():
		}
	}
}

// keepChecking calls Options.Check and announces the health of this node, until
// the node drains or is closed. It calls checked after each result.
func (s *serving) keepChecking(checked func()) {
	defer checked()
	defer s.node.problems.Clear(diagnose.CheckFailing, "")
	opts, ctx := &s.node.opts, s.draining
	c := checker{check: opts.Check, interval: cmp.Or(opts.CheckInterval, defaultCheckInterval), timeout: cmp.Or(opts.CheckTimeout, defaultCheckTimeout)}
	first, results := time.Now(), make(chan checkResult)
	var checking sync.WaitGroup
	defer checking.Wait()
	checking.Go(func() { c.repeat(ctx, first, results) })

	checks := owners.NewChecks(c.interval, c.timeout)
	var cause string // the error that is announced
	for {
		var due <-chan time.Time
		if at, ok := checks.Next(); ok {
			due = time.After(at - time.Since(first))
		}
		select {
		case r := <-results:
			checks.Add(r.Result)
			cause = nextCause(cause, checks, r.err)
		case <-due:
			checks.Tick(time.Since(first))
		case <-ctx.Done():
		}
		if ctx.Err() != nil {
			return
		}
		s.setHealth(checks.Health(), cause)
		checked()
	}
}

// nextCause returns the error to announce after a check has returned err.
func nextCause(announced string, checks *owners.Checks, err error) string {
	switch {
	case !checks.Health().Unhealthy:
		return ""
	case err != nil && (announced == "" || checks.Streak()%errorEvery == 0):
		return checkErrorText(err)
	}
	return announced
}

// setHealth announces the health of this node, if it has changed. cause is the
// error of an unhealthy one.
func (s *serving) setHealth(health owners.Health, cause string) {
	status := Serving
	if health.Unhealthy {
		status = Unhealthy
	}
	s.announce(func(p *profile) {
		if !p.hasFinalStatus() {
			p.Status, p.CheckError = uint8(status), cause
			p.Age, p.Wavers = health.Age, health.Wavers
		}
	})
	if health.Unhealthy {
		s.node.problems.Set(diagnose.CheckFailing, "", "The check of this node fails: "+cause+".")
	} else {
		s.node.problems.Clear(diagnose.CheckFailing, "")
	}
}

// checkErrorText returns the beginning of the text of an error.
func checkErrorText(err error) string {
	text := fmt.Sprint(err) // unlike err.Error, it does not panic for a nil pointer
	return strings.ToValidUTF8(text[:min(len(text), maxCheckError)], "")
}
