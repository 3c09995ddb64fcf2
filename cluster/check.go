package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/memberlist/memberlist/internal/diagnose"
)

const (
	// failuresUntilUnhealthy and successesUntilServing are the numbers of equal
	// results in a row that change the status. So one result makes no member flap.
	failuresUntilUnhealthy = 3
	successesUntilServing  = 2
	// errorEvery is the number of failures after which the error is announced
	// again, because it may have changed. Its text may differ in each call.
	errorEvery = 30
	// maxCheckError is the number of bytes of an error that are announced.
	maxCheckError = 200
	// maxHangingChecks limits the goroutines of checks that ignore their context.
	maxHangingChecks = 16
)

// health derives a status from the results of checks. The zero value has none.
type health struct {
	status Status
	failed bool // the latest result
	streak int  // number of results in a row that equal the latest one
}

// add records a result, and reports whether it must be announced.
func (h *health) add(failed bool) (announce bool) {
	if failed != h.failed {
		h.failed, h.streak = failed, 0
	}
	h.streak++
	status, needed := Serving, successesUntilServing
	if failed {
		status, needed = Unhealthy, failuresUntilUnhealthy
	}
	if h.status == 0 || h.status != status && h.streak >= needed {
		h.status = status
		return true
	}
	return failed && h.streak%errorEvery == 0
}

// checker calls Options.Check.
type checker struct {
	check   func(context.Context) error
	timeout time.Duration
	running atomic.Int32 // number of calls that have not returned
}

// call calls the check once. It returns after the timeout even if the check does
// not.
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

// keepChecking calls Options.Check and announces the status, until the node
// drains or is closed. It calls checked after each result.
func (s *serving) keepChecking(checked func()) {
	defer checked()
	defer s.node.problems.Clear(diagnose.CheckFailing, "")
	opts, ctx := &s.node.opts, s.draining
	c := checker{check: opts.Check, timeout: cmp.Or(opts.CheckTimeout, 2*time.Second)}
	var h health
	for ctx.Err() == nil {
		next := time.After(cmp.Or(opts.CheckInterval, time.Second))
		err := c.call(ctx)
		if ctx.Err() != nil {
			return
		}
		if h.add(err != nil) {
			s.setHealth(h.status, err)
		}
		checked()
		select {
		case <-next:
		case <-ctx.Done():
		}
	}
}

// setHealth announces a status. err is the result that has caused it.
func (s *serving) setHealth(status Status, err error) {
	s.setStatus(status, checkErrorText(err))
	if status == Unhealthy {
		s.node.problems.Set(diagnose.CheckFailing, "", "The check of this node fails: "+checkErrorText(err)+".")
	} else {
		s.node.problems.Clear(diagnose.CheckFailing, "")
	}
}

// checkErrorText returns the beginning of the text of an error, or "" for nil.
func checkErrorText(err error) string {
	if err == nil {
		return ""
	}
	text := fmt.Sprint(err) // unlike err.Error, it does not panic for a nil pointer
	return strings.ToValidUTF8(text[:min(len(text), maxCheckError)], "")
}
