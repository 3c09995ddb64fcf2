// Package replica implements a member's copy of the data that all members of a
// cluster share. The data consists of spaces. A [Space] is a map, a map with
// one value per member, or a topic.
//
// A [Member] is a state machine like the one of package swim. Inputs are calls
// of the application, messages of other members and the passing of time. Each
// input carries the time at which it happens. What has to be sent, and which keys
// have changed, is collected in an [Output]. A Member reads no clock, takes no
// lock and starts no goroutine, so package cluster and the simulator run the same
// code.
//
// # One order
//
// Each change gets a version once, and the entry with the higher version replaces
// the other one. The version is the writer's clock in microseconds since 1970, or
// a little more than the version that it replaces, whichever is higher. So a
// member can always replace a value that it has received. This is a hybrid logical
// clock (Kulkarni et al., "Logical Physical Clocks", 2014) for each key: a wrong
// clock affects only the keys that were written with it.
//
// The only other versions are weak ones, below all ordinary ones. They are for
// values that must not replace what their writer has not seen.
//
// Entries with a lifetime are sent with their age, so clocks need not agree.
//
// # The way of a change
//
//	change.go     gives it a version and stores it, in a table (table.go)
//	draft.go      holds it back while the member waits for the data
//	broadcast.go  gossips it, or burst.go relays it over streams; both may lose it
//	merge.go      stores it on the other members
//	compare.go    finds what was lost, and pull.go fetches it
//	handover.go   makes sure that another member has it
//	disk.go       stores it, and restore.go reads it after a restart
//	expire.go     ends its lifetime, and decides how long the key is remembered
//
// directory.go and roster.go know the other members, and departure.go those that
// are gone. catchup.go fetches their data. gap.go notices lost topic messages.
// absence.go has the rule for members that were away for longer than
// deletions are remembered. message.go has the format of messages, and older.go
// all that exists for earlier versions.
package replica
