package stream

// This file classifies the result of a dial. The verdict about a crash, the
// cause of a failure and the pace of reconnects all depend on it.

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"syscall"

	"github.com/memberlist/memberlist/internal/core/diagnose"
	"github.com/memberlist/memberlist/internal/core/swim"
	"github.com/memberlist/memberlist/internal/util/errno"
)

// acceptedError is the error of a stream ping whose connection was accepted.
type acceptedError struct {
	err      error
	received bool // the other side has sent a byte
}

func (e *acceptedError) Error() string { return e.err.Error() }
func (e *acceptedError) Unwrap() error { return e.err }

// OutcomeOf returns the outcome of a dial or a stream ping that ended with err.
func OutcomeOf(err error) swim.Outcome {
	var accepted *acceptedError
	switch {
	case err == nil:
		return swim.Answered
	case errno.Is(err, syscall.ECONNREFUSED):
		return swim.Refused
	case errors.As(err, &accepted):
		return accepted.outcome()
	case IsTimeout(err), errors.Is(err, context.Canceled):
		return swim.NoAnswer
	case errno.Is(err, syscall.EHOSTUNREACH, syscall.ENETUNREACH):
		return swim.Unreachable
	case errno.Is(err, syscall.ECONNRESET) && !isHandshakeError(err): // before the dial has returned
		return swim.Closed
	}
	return swim.Failed
}

// outcome is OutcomeOf for a connection that was accepted.
func (e *acceptedError) outcome() swim.Outcome {
	switch {
	case IsTimeout(e.err), errno.Is(e.err, syscall.EHOSTUNREACH, syscall.ENETUNREACH):
		return swim.Accepted
	case isHandshakeError(e.err), isClosed(e.err) && !e.received:
		return swim.Closed
	case e.received && !isClosed(e.err):
		return swim.OtherNode
	}
	return swim.Failed
}

// isClosed reports whether the other side has closed or reset a connection.
func isClosed(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, io.ErrClosedPipe) ||
		errno.Is(err, syscall.EPIPE, syscall.ECONNRESET)
}

// isHandshakeError reports whether the handshake of a transport has failed.
// Package tcptransport gives such errors a code. They do not show who is at the
// other end: the certificate of a member may have expired.
func isHandshakeError(err error) bool { return isAlert(err) || diagnose.CodeOf(err, "") != "" }

// isAlert reports whether the other side has sent a TLS alert, usually because it
// rejects the certificate of this node. Package tls returns it as a net.OpError.
func isAlert(err error) bool {
	var op *net.OpError
	return errors.As(err, &op) && op.Op == "remote error"
}

// IsTimeout reports whether a deadline has passed.
func IsTimeout(err error) bool {
	var network net.Error
	return errors.Is(err, os.ErrDeadlineExceeded) || errors.As(err, &network) && network.Timeout()
}
