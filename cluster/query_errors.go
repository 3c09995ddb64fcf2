package cluster

// This file has the errors that a call returns.

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/cluster/replica"
	"github.com/memberlist/memberlist/internal/cluster/rpc"
)

// callError returns the public form of an error of Node.call.
func (n *Node) callError(err error, member string) error {
	var failure *rpc.HandlerError
	switch {
	case errors.As(err, &failure):
		return declaredErrors(n.opts.Errors).restore(failure)
	case errors.Is(err, rpc.ErrClosed):
		return memberlist.ErrShutdown
	case errors.Is(err, rpc.ErrNoHandler):
		return fmt.Errorf("%w: %s", ErrNoHandler, member)
	case errors.Is(err, rpc.ErrNoMember), errors.Is(err, rpc.ErrGone):
		return fmt.Errorf("%w: %.200s", ErrMemberGone, member)
	case errors.Is(err, rpc.ErrRestarted):
		return fmt.Errorf("%w: %s has restarted", ErrMemberGone, member)
	case errors.Is(err, rpc.ErrBusy):
		return fmt.Errorf("%w: %s", ErrOverloaded, member)
	case errors.Is(err, context.DeadlineExceeded):
		return fmt.Errorf("%w from %s: %w", ErrNoResponse, member, err)
	}
	return err
}

// declaredErrors is Options.Errors.
type declaredErrors map[string]error

// check returns an error that describes all invalid declarations.
func (d declaredErrors) check() error {
	if len(d) > rpc.MaxErrorNames {
		return fmt.Errorf("cluster: Errors has %d entries, but the maximum is %d", len(d), rpc.MaxErrorNames)
	}
	var invalid []error
	for _, name := range slices.Sorted(maps.Keys(d)) {
		switch err := d[name]; {
		case name == "" || len(name) > replica.MaxName:
			invalid = append(invalid, fmt.Errorf("%w: Errors[%.70q]: it has %d bytes, but must have 1 to %d", ErrInvalidName, name, len(name), replica.MaxName))
		case err == nil:
			invalid = append(invalid, fmt.Errorf("cluster: Errors[%q] is nil", name))
		case promisesNoRun(err):
			invalid = append(invalid, fmt.Errorf("cluster: Errors[%q] would tell callers that the handler has not run: declare an error of your own instead of %q", name, err))
		}
	}
	return errors.Join(invalid...)
}

// promisesNoRun reports whether a caller that gets err may safely retry.
func promisesNoRun(err error) bool {
	return errors.Is(err, ErrOverloaded) || errors.Is(err, ErrNotAdmitted) || errors.Is(err, ErrNoHandler)
}

// namesOf returns the names of the declared errors that err matches.
func (d declaredErrors) namesOf(err error) (names []string) {
	for name, declared := range d {
		if errors.Is(err, declared) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// restore returns a handler's error as its caller sees it. It ignores names that
// this member has not declared.
func (d declaredErrors) restore(failure *rpc.HandlerError) error {
	remote := &memberlist.RemoteError{Text: failure.Text}
	var matches []error
	for _, name := range failure.Names {
		if declared := d[name]; declared != nil {
			matches = append(matches, declared)
		}
	}
	if len(matches) == 0 {
		return remote
	}
	return &matchedError{remote, matches}
}

// matchedError is a handler's error that matches declared errors.
type matchedError struct {
	remote  *memberlist.RemoteError
	matches []error
}

// Error implements error.
func (e *matchedError) Error() string { return e.remote.Error() }

// Unwrap returns the RemoteError and the declared errors.
func (e *matchedError) Unwrap() []error { return append([]error{e.remote}, e.matches...) }
