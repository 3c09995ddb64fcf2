package join

// This file decides which nodes are cautious, and which errors they take for an answer:
// see readiness.Facts.IsCautious.

import (
	"errors"
	"net"
	"slices"
)

// isCautious reports whether the node founds no cluster while a seed is silent. One that
// has only called Join is not: a program for hashicorp/memberlist does not wait until
// it is ready, and expects no retries. One that has run before is cautious even without
// a source. The lock must be held.
func (j *Joiner) isCautious() bool {
	hasPolled := j.called.hasAdopted || slices.ContainsFunc(j.sources, func(s *source) bool { return s.kind == polled })
	return (hasPolled || j.hasRun) && j.status.NeedsState && !j.Strict && !j.Holders.MayGiveUp()
}

// onlyNotFound reports whether all causes of an error say that a name does not exist.
func onlyNotFound(err error) bool {
	switch err := err.(type) {
	case nil:
		return false
	case *net.DNSError:
		return err.IsNotFound
	case interface{ Unwrap() []error }:
		return !slices.ContainsFunc(err.Unwrap(), func(cause error) bool { return !onlyNotFound(cause) })
	}
	return onlyNotFound(errors.Unwrap(err))
}
