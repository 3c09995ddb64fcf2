package stream

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"syscall"
	"testing"

	"github.com/memberlist/memberlist/internal/core/swim"
)

func TestOutcomeOfPing(t *testing.T) {
	for _, c := range []struct {
		name string
		err  error
		want swim.Outcome
	}{
		{"ack", nil, swim.Answered},
		{"wrapped refusal", fmt.Errorf("dial: %w", &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}), swim.Refused},
		{"refusal on Windows", &net.OpError{Op: "dial", Err: syscall.Errno(10061)}, swim.Refused},
		{"reset during the dial", syscall.ECONNRESET, swim.Closed},
		{"closed without a byte", &acceptedError{err: io.EOF}, swim.Closed},
		{"reset on Windows", &acceptedError{err: syscall.Errno(10054)}, swim.Closed},
		{"reset inside the answer", &acceptedError{err: syscall.ECONNRESET, received: true}, swim.Failed},
		{"answer that is no ack", &acceptedError{err: errUnexpected, received: true}, swim.OtherNode},
		{"deadline of an accepted connection", &acceptedError{err: errTimeout}, swim.Accepted},
		{"no route to the host", syscall.EHOSTUNREACH, swim.Unreachable},
		{"no route on Windows", syscall.Errno(10065), swim.Unreachable},
		{"deadline", context.DeadlineExceeded, swim.NoAnswer},
		{"no file descriptor", syscall.EMFILE, swim.Failed},
		{"unknown error of a transport", errors.New("connection refused"), swim.Failed},
	} {
		if got := OutcomeOf(c.err); got != c.want {
			t.Errorf("%s: %v, want %v", c.name, got, c.want)
		}
	}
}
