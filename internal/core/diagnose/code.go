package diagnose

import (
	"errors"

	"github.com/memberlist/memberlist/internal/core/swim"
	"github.com/memberlist/memberlist/internal/core/wire"
)

// Code names a kind of problem, or the cause of a member's failure. Alerts and
// programs depend on its text. docs/troubleshooting.md and
// docs/cluster/monitoring.md list all codes.
type Code string

// Severity says how urgent a problem is.
type Severity string

// The severities.
const (
	Info     Severity = "info"     // also occurs in a healthy cluster
	Warning  Severity = "warning"  // somebody should look at it
	Critical Severity = "critical" // the local node cannot do its work
)

// Severity returns the usual severity of problems with this code.
func (c Code) Severity() Severity {
	switch c {
	case NotMember, NotReady, JoinFailed, BadMessage:
		return Info
	case CutOff, NotHeard, NotReached, DiskFull, DiskFailing, StoreFull, NoQuorum:
		return Critical
	}
	return Warning
}

// codedError is an error that was classified where it occurred.
type codedError struct {
	error
	code Code
}

// Unwrap returns the error without its code.
func (e codedError) Unwrap() error { return e.error }

// WithCode returns an error with the text of err that wraps err, and that
// History records under the code. err must not be nil.
func WithCode(code Code, err error) error { return codedError{err, code} }

// CodeOf returns the code that WithCode has given to err or an error in it, or
// otherwise.
func CodeOf(err error, otherwise Code) Code {
	if coded, ok := errors.AsType[codedError](err); ok {
		return coded.code
	}
	return otherwise
}

// refusalCode returns the code of the error with which a message was refused.
// The packages wire and swim do not know codes, but their errors have types.
func refusalCode(err error) Code {
	switch {
	case errors.Is(err, wire.ErrNotSealed):
		return SenderHasNoKey
	case errors.Is(err, wire.ErrNoKeys):
		return NodeHasNoKey
	case wire.IsWrongKey(err):
		return WrongKey
	case errors.As(err, new(wire.ForeignLabel)):
		return WrongLabel
	case errors.As(err, new(*swim.VersionError)):
		return WrongVersion
	}
	return CodeOf(err, BadMessage)
}
