package replica

// This file has the names of lower packages that the users of a Member need.

import (
	"github.com/memberlist/memberlist/internal/cluster/entries"
	"github.com/memberlist/memberlist/internal/cluster/format"
)

// Time is the time of an input: see entries.Time.
type Time = entries.Time

// Value is what a member knows about a key.
type Value = entries.Value

// Scan collects the values that a space has at one moment.
type Scan = entries.Scan

// Snapshot is the result of a Scan.
type Snapshot = entries.Snapshot

// Kind is the kind of a space.
type Kind = entries.Kind

// The kinds of spaces.
const (
	Map       = entries.KindMap
	MemberMap = entries.KindMemberMap
	Topic     = entries.KindTopic
)

// Announcement is what a member says about itself.
type Announcement = format.Announcement

// Restorer reads the records of a previous process.
type Restorer = format.Restorer

// Prefix starts every message of this package and of package cluster.
const Prefix = format.Prefix

// The errors for messages and records that cannot be decoded.
var (
	ErrInvalid = format.ErrInvalid
	ErrRecord  = format.ErrRecord
)

// The limits of entries, for callers that do not import package entries.
const (
	MaxKey   = entries.MaxKey
	MaxName  = entries.MaxName
	MaxValue = entries.MaxValue
	MaxTTL   = entries.MaxTTL
	TopicTTL = entries.TopicTTL
)

// The errors of changes, for callers that do not import package entries.
var (
	ErrFull       = entries.ErrFull
	ErrTooLarge   = entries.ErrTooLarge
	ErrTopicLimit = entries.ErrTopicLimit
)

// never is the time of a timer that is not set.
const never = entries.Never
