// Package protocol lists the versions and message kinds of the protocol that
// package cluster speaks on top of the membership protocol.
package protocol

// Version says what a member understands. It comes with the member's
// announcement, and is 0 until that has arrived.
type Version uint8

// The versions. The numbers are sent, so the list only grows at its end.
const (
	Release010 Version = iota + 1
	Release020
	Release030
	Release040
	Release050

	// Current is the version of this release.
	Current = Release050
)

// The first version with each feature. Code compares with these, not with a
// release: m.Protocol >= protocol.NestedCalls.
const (
	// NamedSpaces is the present format of shared data, in which messages name
	// their spaces and processes.
	NamedSpaces = Release020
	// Status is a member's status and tags, which decide whether it gets work.
	Status = Release020

	// StatusAge is the time for which a member has had its status.
	StatusAge = Release030
	// Observers open shards without taking part in their rounds.
	Observers = Release030
	// EvenShards is the assignment that gives each member an equal share.
	EvenShards = Release030
	// Transfers bring the maps to a shard's next owner in a handoff.
	Transfers = Release030

	// Bundles put several messages into one message of a stream.
	Bundles = Release040
	// Slots number the calls in progress to one member.
	Slots = Release040
	// NestedCalls are requests that say which shard's handler makes them.
	NestedCalls = Release040
	// Fetches bring confirmed writes to a shard's next owner in a failover.
	Fetches = Release040
	// ShardExtension is the fields of shards.Extension.
	ShardExtension = Release040

	// Pushes are answered at once, and by packet if they ask for no stream.
	Pushes = Release050
	// CallContext is the timeout, headers and cancellation of a request.
	CallContext = Release050
	// Eviction lets the oldest tombstones give way when the store is full.
	Eviction = Release050
)
