package memberlist

import (
	"errors"
	"fmt"
	"os"

	"github.com/memberlist/memberlist/internal/join"
	"github.com/memberlist/memberlist/internal/stream"
	"github.com/memberlist/memberlist/internal/swim"
	"github.com/memberlist/memberlist/internal/task"
)

// Errors for errors.Is. They may be wrapped.
var (
	// ErrShutdown is returned after Shutdown.
	ErrShutdown = errShutdown

	// ErrLeft is returned by UpdateNode, UpdateMeta and JoinMissing after
	// Leave, until the next Join.
	ErrLeft = errLeft

	// ErrRefused is returned by WaitReady and by Start of package cluster if
	// the seeds of a node refuse it, for example because of another key or
	// label.
	ErrRefused = errRefused

	// ErrMessageTooLarge is returned for a message that is too large for a
	// packet. SendReliable returns it for messages of more than 20 MiB, and
	// TryQueueBroadcast for those longer than MaxMessageSize.
	ErrMessageTooLarge = errTooLarge

	// ErrMetaTooLarge is returned if the metadata exceeds MetaMaxSize, or if
	// name and metadata together do not fit into a packet of
	// Config.UDPBufferSize.
	ErrMetaTooLarge = errors.New("metadata too large")

	// ErrNameRequired is returned for an address without a node name if
	// Config.RequireNodeNames is set.
	ErrNameRequired = errNameRequired
)

// The values of the errors above. Most come from the packages that return them,
// whose names the documentation should not show.
var (
	errShutdown     = stream.ErrClosed
	errLeft         = stream.ErrLeft
	errRefused      = join.ErrRefused
	errTooLarge     = stream.ErrTooLarge
	errNameRequired = errors.New("a node name is required (" + wordsNameRequired + ")")
)

// JoinError is the error for one address passed to Join. If Join reaches no
// address, it returns all these errors, joined as by errors.Join.
type JoinError struct {
	// Addr is the resolved address, or the argument of Join if it could not be
	// resolved. If the context ends during Join, one more JoinError contains
	// the error of the context. Its Addr is the number of arguments of Join,
	// such as "3 addresses".
	Addr string
	Err  error
}

// Error implements error.
func (e *JoinError) Error() string { return joinText(join.Shorten(e.Addr), e.Err) }

// Unwrap returns the cause.
func (e *JoinError) Unwrap() error { return e.Err }

// AddressError is returned for an invalid address. Join wraps it in a
// *JoinError.
type AddressError struct {
	Text   string // the argument
	Reason string
}

// Error implements error.
func (e *AddressError) Error() string { return (*join.AddressError)(e).Error() }

// RemoteError is returned if another node refuses a request: its delegates
// refused this node, it is too busy, or it requires encryption. Join wraps it
// in a *JoinError.
type RemoteError struct {
	Text string // the first KiB of the text from the other node; untrusted
}

// Error implements error.
func (e *RemoteError) Error() string { return "remote error: " + e.Text }

// VersionError is returned if a member uses a version that not all living
// members understand. Join wraps it in a *JoinError. If the other node notices
// this first, Join gets its text in a *RemoteError instead.
type VersionError struct {
	Name     string // the member
	Delegate bool   // true for the delegate protocol, false for the membership protocol
	Version  uint8  // the version that the member uses
	Min, Max uint8  // the versions that all living members understand
	Err      error  // not nil if the versions of the member are invalid; then only Name and Err are set
}

// Error implements error.
func (e *VersionError) Error() string { return (*swim.VersionError)(e).Error() }

// Unwrap returns the reason why the versions of the member are invalid, or nil.
func (e *VersionError) Unwrap() error { return e.Err }

// VetoError is returned if a delegate of this node returns an error: the Alive
// delegate for this node itself, or the Merge delegate for the members of the
// other node. Join wraps it in a *JoinError.
type VetoError struct {
	Delegate string // "alive" or "merge"
	Err      error  // the error of the delegate
}

// Error implements error.
func (e *VetoError) Error() string {
	return fmt.Sprintf("refused by the %s delegate: %v", e.Delegate, e.Err)
}

// Unwrap returns the error of the delegate.
func (e *VetoError) Unwrap() error { return e.Err }

// NoPingResponseError is returned by Ping if no ack arrives in time. It is a
// timeout, so errors.Is(err, os.ErrDeadlineExceeded) is true.
type NoPingResponseError struct {
	node string
}

// Error implements error.
func (e NoPingResponseError) Error() string { return "No response from node " + e.node }

// Timeout returns true.
func (e NoPingResponseError) Timeout() bool { return true }

// Is makes errors.Is(err, os.ErrDeadlineExceeded) true.
func (e NoPingResponseError) Is(target error) bool { return target == os.ErrDeadlineExceeded }

// publicError returns the public form of an error from an internal package.
func publicError(err error) error {
	var remote *stream.RemoteError
	var version *swim.VersionError
	var malformed *join.AddressError
	switch {
	case errors.Is(err, ErrShutdown), errors.Is(err, task.ErrClosed):
		return ErrShutdown
	case errors.Is(err, ErrLeft):
		return ErrLeft
	case errors.As(err, &remote):
		return &RemoteError{Text: remote.Text}
	case errors.As(err, &version):
		return (*VersionError)(version)
	case errors.As(err, &malformed):
		return (*AddressError)(malformed)
	}
	return err
}
