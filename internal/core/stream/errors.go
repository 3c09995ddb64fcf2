package stream

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/memberlist/memberlist/internal/core/wire"
	"github.com/memberlist/memberlist/internal/util/task"
)

var (
	// ErrClosed is returned after the node has shut down.
	ErrClosed = errors.New("memberlist is shut down")
	// ErrTooLarge is returned for a message or state that is too large for a
	// stream.
	ErrTooLarge = errors.New("message too large")
	// ErrBacklog is returned if the application handles data more slowly than
	// it arrives.
	ErrBacklog = errors.New("the application does not keep up")
	// ErrDialsHang is returned while the callers of task.MaxAbandoned connection
	// attempts have given up, but the attempts are still in progress.
	ErrDialsHang = errors.New("too many connection attempts of the transport exceed their timeout")
	// ErrBusy is the answer of a node that already serves the maximum number of
	// streams or push/pulls.
	ErrBusy error = wire.Busy

	// ErrMemory is returned if the streams have reached their limit of memory.
	ErrMemory = errors.New("all streams together hold too much data")
	// ErrFeaturesLost ends a request that relied on features which the other node
	// may no longer have. The Server has forgotten them, so a retry can succeed.
	ErrFeaturesLost = errors.New("the node has not understood the request")

	errTimeout     = os.ErrDeadlineExceeded
	errWrongLabel  = errors.New("the label differs from ours")
	errUnexpected  = errors.New("unexpected message")
	errSourceLimit = errors.New("too many streams of one source")
	errEvicted     = errors.New("sent nothing, or very slowly, while all streams were in use")
)

// maxErrorText is the number of bytes after which the text of an error is cut,
// both when it is sent and when it is received. So the text fits into a log
// line.
const maxErrorText = 1 << 10

// RemoteError is the answer of a node that refused a request.
type RemoteError struct {
	Text string // written by the other node, at most 1 KiB
}

// Error implements error.
func (e *RemoteError) Error() string { return "remote error: " + e.Text }

// IsBusy reports whether another node has answered that it is too busy.
func IsBusy(err error) bool { return IsAnswer(err, wire.Busy) }

// IsAnswer reports whether another node has answered with one of the refusals.
func IsAnswer(err error, refusals ...wire.Refusal) bool {
	var remote *RemoteError
	return errors.As(err, &remote) && slices.Contains(refusals, wire.Refusal(remote.Text))
}

// interruptedError is the error of a push/pull whose response has begun, but is
// not complete.
type interruptedError struct{ err error }

func (e *interruptedError) Error() string { return "the state arrived only in part: " + e.err.Error() }
func (e *interruptedError) Unwrap() error { return e.err }

// Interrupted returns an error that wraps err, and for which IsInterrupted is true.
func Interrupted(err error) error { return &interruptedError{err} }

// IsInterrupted reports whether a push/pull has failed while the other node was
// sending its state.
func IsInterrupted(err error) bool { return errors.As(err, new(*interruptedError)) }

// tooLargeError says why a message is too large.
type tooLargeError struct{ err error }

func (e *tooLargeError) Error() string   { return fmt.Sprintf("%v: %v", ErrTooLarge, e.err) }
func (e *tooLargeError) Unwrap() []error { return []error{ErrTooLarge, e.err} }

// overloaded reports whether a stream failed because this node is overloaded,
// so that a "busy" reply must be sent to the peer. It returns false for
// ErrBusy: the function that returns ErrBusy has already sent this reply.
func overloaded(err error) bool {
	for _, cause := range []error{errEvicted, ErrMemory, ErrBacklog, errSourceLimit} {
		if errors.Is(err, cause) {
			return true
		}
	}
	return false
}

// classify returns the layer and the reason of a failure, which are labels of
// metrics. Both have few possible values, so that peers cannot create new time
// series.
func classify(err error) (layer, reason string) {
	var invalid *wire.Error
	switch {
	case errors.Is(err, ErrBacklog): // may be wrapped in a wire.Error
		return "stream", "application busy"
	case errors.As(err, &invalid):
		return invalid.Layer.String(), invalid.Reason
	case errors.Is(err, ErrMemory), errors.Is(err, ErrBusy):
		return "stream", "too busy"
	case errors.Is(err, errSourceLimit):
		return "stream", "source limit"
	case errors.Is(err, errEvicted):
		return "stream", "too slow"
	case errors.Is(err, errWrongLabel):
		return "label", "not ours"
	case errors.Is(err, errUnexpected):
		return "stream", "unexpected message"
	case IsTimeout(err):
		return "stream", "timeout"
	default:
		return "stream", "broken"
	}
}

// ContextError returns the error of ctx if ctx has caused err, and err
// otherwise.
func ContextError(ctx context.Context, err error) error {
	deadline, limited := ctx.Deadline()
	switch {
	case err != nil && ctx.Err() != nil:
		return ctx.Err()
	case limited && isDeadline(err, deadline):
		// The connection has the same deadline as ctx, and has timed out a
		// moment before ctx.
		return context.DeadlineExceeded
	}
	return err
}

// CallError translates an error of task.Caller.Call into an error of this
// package.
func CallError(err error) error {
	switch {
	case errors.Is(err, task.ErrClosed):
		return ErrClosed
	case errors.Is(err, task.ErrBlocked):
		return ErrBacklog
	}
	return err
}

// earlier returns the earlier of two times.
func earlier(a, b time.Time) time.Time {
	if a.Before(b) {
		return a
	}
	return b
}
