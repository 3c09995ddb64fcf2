package stream

// This file names the cause of a push/pull without a valid answer.

import (
	"errors"
	"fmt"
	"io"
	"net"

	"github.com/memberlist/memberlist/internal/core/wire"
)

// noAnswer puts the probable cause before an error of wire.StreamReader.Next. kind
// is its other result.
func noAnswer(kind wire.Type, err error) error {
	switch cause := causeOfNoAnswer(kind, err); cause {
	case "":
		return err
	case otherKey, noOwnKey, noOtherKey:
		return &keyError{cause, err}
	default:
		return fmt.Errorf("%s (%w)", cause, err)
	}
}

// The causes of a keyError.
const (
	otherKey   = "the other side uses another encryption key"
	noOwnKey   = "this node has no encryption key, but the other side encrypts"
	noOtherKey = "the other side uses no encryption key, but this node requires one"
)

// A keyError leaves out the text of the error that it wraps, which says the same.
type keyError struct {
	cause string
	err   error
}

func (e *keyError) Error() string { return e.cause }
func (e *keyError) Unwrap() error { return e.err }

// causeOfNoAnswer returns "" if the error says all that is known.
func causeOfNoAnswer(kind wire.Type, err error) string {
	switch {
	case IsTimeout(err):
		return "the other side accepted the connection, but did not answer in time: it is stalled, or another service has the port"
	case errors.Is(err, io.EOF), errors.As(err, new(*net.OpError)): // as a node of another cluster does
		return "the other side closed the connection without an answer: do label, keys and transport match? Or is it too busy, or another service?"
	case !errors.As(err, new(*wire.Error)), errors.Is(err, ErrMemory):
		return ""
	case kind == 'H': // of the status line, "HTTP/1.1 400 Bad Request"
		return "the other side is an HTTP server: use the node's gossip port"
	case kind > wire.TypeError: // above all types with which a node answers
		return "the other side is another service, or uses another transport"
	case errors.Is(err, wire.ErrSealTooLarge):
		return fmt.Sprintf("the other side's state is too large: the maximum is %d bytes", wire.MaxStreamBytes)
	case wire.IsWrongKey(err):
		return otherKey
	case errors.Is(err, wire.ErrNoKeys):
		return noOwnKey
	case errors.Is(err, wire.ErrNotSealed):
		return noOtherKey
	}
	return "the answer is invalid"
}
