package swim

// This file checks which members can speak to each other. Members
// announce versions of the membership protocol, and of the application's own
// protocol, which is that of its delegates.

import (
	"errors"
	"fmt"
	"strings"

	"github.com/memberlist/memberlist/internal/core/wire"
)

const (
	// newestProtocol is the newest protocol version that we understand.
	newestProtocol = 5
	// Stream pings exist since protocol version 3, and nacks since 4.
	streamPingSince = 3
	nackSince       = 4
	// ChecksumSince is the first protocol version with packet checksums.
	ChecksumSince = 5
)

// understandsStreamPing reports whether a member understands stream pings.
func understandsStreamPing(v wire.Versions) bool { return v.PMax >= streamPingSince }

// understandsNack reports whether a member understands nacks.
func understandsNack(v wire.Versions) bool { return v.PMax >= nackSince }

// understandsChecksum reports whether a member understands packets with a checksum.
func understandsChecksum(v wire.Versions) bool { return v.PMax >= ChecksumSince }

// The errors for invalid versions.
var (
	errShort            = errors.New("fewer than six version bytes")
	errZero             = errors.New("a protocol version of zero")
	errOrder            = errors.New("the lowest protocol version exceeds the highest")
	errCurrent          = errors.New("the protocol version spoken is not among those understood")
	errTooNew           = errors.New("the lowest protocol version is newer than any we understand")
	errDelegateOrder    = errors.New("the lowest delegate version exceeds the highest")
	errDelegateVersions = errors.New("the delegate version spoken is not among those understood")
	errIncompatible     = errors.New("not all members understand the versions spoken")
)

// checkProtocol returns an error if the range of protocol versions in an
// alive message is invalid. Such a message is ignored even if it is about this
// node. (This node refutes other invalid messages about itself.) For
// compatibility, fewer than three version bytes are not checked.
func checkProtocol(vsn []byte) error {
	if len(vsn) < 3 {
		return nil
	}
	switch lowest, highest := vsn[0], vsn[1]; {
	case lowest == 0 || highest == 0:
		return errZero
	case lowest > highest:
		return errOrder
	}
	return nil
}

// checkVersions returns an error if the version bytes of a member are
// invalid. It does not compare them with the versions of other members. In
// wire.Versions, the fields with P are versions of the protocol. Those with D
// are versions of the delegate protocol, which is that of the application.
func checkVersions(vsn []byte) error {
	v, ok := wire.ParseVersions(vsn)
	protocol, delegate := span{v.PMin, v.PMax}, span{v.DMin, v.DMax}
	switch {
	case !ok:
		return errShort
	case v.PMin == 0 || v.PMax == 0:
		return errZero
	case v.PMin > v.PMax:
		return errOrder
	case !protocol.holds(v.PCur):
		return errCurrent
	case v.PMin > newestProtocol:
		return errTooNew
	case v.DMin > v.DMax:
		return errDelegateOrder
	case !delegate.holds(v.DCur):
		return errDelegateVersions
	}
	return nil
}

// span is an inclusive range of versions.
type span struct{ min, max uint8 }

// common returns the range of the versions that are in both ranges. If there
// are none, its min exceeds its max.
func (s span) common(other span) span {
	return span{max(s.min, other.min), min(s.max, other.max)}
}

// holds reports whether a version is in the range.
func (s span) holds(v uint8) bool { return s.min <= v && v <= s.max }

// VersionError reports that a member speaks a version that not all others
// support.
type VersionError struct {
	Name     string // the member
	Delegate bool   // the version is that of the application's protocol
	Version  uint8  // the version that the member speaks
	Min, Max uint8  // the range that all members support; empty if Min exceeds Max
	Err      error  // another reason, or nil; if it is set, the other fields except Name are zero
}

// Error returns a message with the member and the versions.
func (e *VersionError) Error() string {
	if e.Err != nil {
		return fmt.Sprintf("versions of node %q: %v", e.Name, e.Err)
	}
	what := "protocol"
	if e.Delegate {
		what = "delegate protocol"
	}
	if e.Min > e.Max {
		return fmt.Sprintf("node %q speaks %s version %d, but not all nodes understand it", e.Name, what, e.Version)
	}
	return fmt.Sprintf("node %q speaks %s version %d, outside of %d to %d that all understand",
		e.Name, what, e.Version, e.Min, e.Max)
}

// Unwrap returns Err.
func (e *VersionError) Unwrap() error { return e.Err }

// CompareVersions returns a *VersionError if a member and this node cannot speak to each
// other: one of them speaks a version that the other does not understand.
func CompareVersions(name string, v, own wire.Versions) error {
	protocol := span{v.PMin, v.PMax}.common(span{own.PMin, own.PMax})
	delegate := span{v.DMin, v.DMax}.common(span{own.DMin, own.DMax})
	switch {
	case !protocol.holds(v.PCur):
		return &VersionError{Name: strings.Clone(name), Version: v.PCur, Min: protocol.min, Max: protocol.max}
	case !delegate.holds(v.DCur):
		return &VersionError{Name: strings.Clone(name), Delegate: true, Version: v.DCur, Min: delegate.min, Max: delegate.max}
	case !protocol.holds(own.PCur) || !delegate.holds(own.DCur):
		return &VersionError{Name: strings.Clone(name), Err: errIncompatible}
	}
	return nil
}
