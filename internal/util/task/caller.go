package task

import (
	"context"
	"errors"
	"sync/atomic"
)

// Caller calls functions that may block, such as methods of the application.
// Each function runs on its own goroutine. If it takes too long, the call can
// be abandoned: Call returns, and the function continues. All methods are safe
// for concurrent use.
type Caller struct {
	Group     *Group       // runs the functions
	abandoned atomic.Int64 // number of abandoned calls whose function has not returned
}

// MaxAbandoned is the maximum number of abandoned calls. When it is reached,
// Call returns ErrBlocked if its ctx can be canceled. Only an application that
// blocks causes so many abandoned calls.
const MaxAbandoned = 1024

var (
	// ErrClosed is returned by Call when the group is closed.
	ErrClosed = errors.New("closed")
	// ErrBlocked is returned by Call if there are too many abandoned calls.
	ErrBlocked = errors.New("too many earlier calls have not returned")
)

// Abandoned returns the number of abandoned calls whose function has not
// returned.
func (c *Caller) Abandoned() int { return int(c.abandoned.Load()) }

// Call calls f on a new goroutine and waits until f returns, ctx is done or the
// group is closed. If it returns an error, f may still be running. So the
// variables that f sets may be read only if the error is nil.
func (c *Caller) Call(ctx context.Context, f func()) error { return c.CallOr(ctx, f, func() {}) }

// CallOr is Call for a function whose result must be released. If it returns an
// error although it has called f, it calls abandoned after f has returned.
func (c *Caller) CallOr(ctx context.Context, f, abandoned func()) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	if ctx.Done() != nil && c.abandoned.Load() >= MaxAbandoned {
		return ErrBlocked
	}
	returned, givenUp := make(chan struct{}), make(chan struct{})
	started := c.Group.Go(func() {
		defer func() { // also if f calls runtime.Goexit, as testing.T.FailNow does
			select {
			case returned <- struct{}{}:
			case <-givenUp:
				c.abandoned.Add(-1)
				abandoned()
			}
		}()
		f()
	})
	if !started {
		return ErrClosed
	}
	var err error
	select {
	case <-returned:
		return nil
	case <-ctx.Done():
		err = ctx.Err()
	case <-c.Group.Closed():
		err = ErrClosed
	}
	c.abandoned.Add(1)
	close(givenUp)
	return err
}
