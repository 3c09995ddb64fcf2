package diagnose

import (
	"errors"

	"github.com/memberlist/memberlist/internal/core/swim"
	"github.com/memberlist/memberlist/internal/core/wire"
)

// Code names a kind of problem, or the cause of a member's failure. Alerts and
// programs depend on its text. docs/troubleshooting.md lists all codes.
type Code string

// Problems of the local node and its network.
const (
	NotMember     Code = "not_member"    // it has left or shut down
	NotReady      Code = "not_ready"     // it is a member, but should get no requests
	CutOff        Code = "cut_off"       // it receives nothing
	NotHeard      Code = "not_heard"     // it receives, but nobody answers it
	NotReached    Code = "not_reached"   // members answer, but do not reach the advertised address
	UDPBlocked    Code = "udp_blocked"   // members answer only indirectly
	NameConflict  Code = "name_conflict" // two nodes have the same name
	JoinFailed    Code = "join_failed"
	JoinRefused   Code = "join_refused"    // a seed runs, but does not accept the node
	StartedAlone  Code = "started_alone"   // it has founded a cluster without an answer from a seed or their source
	StateTooLarge Code = "state_too_large" // the application's state fits into no push/pull
)

// Reasons to refuse a message or a connection.
const (
	WrongKey           Code = "wrong_key"
	SenderHasNoKey     Code = "sender_has_no_key"
	NodeHasNoKey       Code = "node_has_no_key"
	WrongLabel         Code = "wrong_label"
	WrongVersion       Code = "wrong_version"
	WrongTransport     Code = "wrong_transport"
	CertificateExpired Code = "certificate_expired" // of the other side
	CertificateInvalid Code = "certificate_invalid" // of the other side, for another reason
	CertificateRefused Code = "certificate_refused" // of the local node, by the other side
	BadMessage         Code = "bad_message"         // any other reason
)

// Problems of package cluster.
const (
	DiskFull       Code = "disk_full"
	DiskFailing    Code = "disk_failing"
	StoreFull      Code = "store_full"
	TopicsFull     Code = "topics_full"
	InvalidName    Code = "invalid_name"
	Undecodable    Code = "undecodable"
	QueriesDropped Code = "queries_dropped"
	KeysNotStored  Code = "keys_not_stored"
	CheckFailing   Code = "check_failing"
	ShardStuck     Code = "shard_stuck"
	ShardStale     Code = "shard_stale"
	ShardsDiffer   Code = "shards_differ"
	NoQuorum       Code = "no_quorum"
)

// Causes of a member's failure. CutOff, NameConflict and the reasons to refuse a
// message are causes, too.
const (
	ProcessEnded  Code = "process_ended"
	ProcessPaused Code = "process_paused"
	Overloaded    Code = "overloaded"
	HostDown      Code = "host_down"
	OneWay        Code = "one_way"
	Firewall      Code = "firewall"
	WrongAddress  Code = "wrong_address"
	Unreachable   Code = "unreachable" // the evidence fits several of these causes
	Returning     Code = "returning"
)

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
	var coded codedError
	if errors.As(err, &coded) {
		return coded.code
	}
	return otherwise
}

// refusalCode returns the code of the error with which a message was refused.
// The packages wire and swim do not know codes, but their errors have types.
func refusalCode(err error) Code {
	var invalid *wire.Error
	switch {
	case errors.Is(err, wire.ErrNotSealed):
		return SenderHasNoKey
	case errors.Is(err, wire.ErrNoKeys):
		return NodeHasNoKey
	case errors.As(err, &invalid) && invalid.Layer == wire.LayerSeal:
		return WrongKey
	case errors.As(err, new(wire.ForeignLabel)):
		return WrongLabel
	case errors.As(err, new(*swim.VersionError)):
		return WrongVersion
	}
	return CodeOf(err, BadMessage)
}
