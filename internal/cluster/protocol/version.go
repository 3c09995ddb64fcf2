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
// release: m.Protocol >= protocol.NestedCalls. Each comment also says what users
// notice while a member without the feature runs, which is called "old" here.
//
// A member that does not use package cluster has no version. This library hides
// the package's messages from its Delegate. With hashicorp/memberlist, its
// NotifyMsg must ignore those that begin with wire.SharedDataPrefix.

// Since 0.2.0. An old member also has no zone or coordinate, and runs no
// shards. A request from or to it may run again after a restart, and Sync may
// rely on it while it closes.
const (
	// NamedSpaces is the present format of shared data, in which messages name
	// their spaces and processes. With an old member, two maps whose names have
	// the same hash can mix their entries, expired keys take memory for
	// TombstoneTTL, and a merge with another cluster can discard entries that
	// are older than that. In its topics, each member can publish 1,024 messages
	// and 4 MiB in a minute. Start of a new member takes a second longer, and
	// the old one counts its first messages as dropped.
	NamedSpaces = Release020
	// Status is a member's status and tags, which decide whether it gets work.
	// An old member counts as serving. So that both versions agree, Owners then
	// chooses among all members but visitors, whatever their status. The old
	// member chooses visitors, too.
	Status = Release020
)

// Since 0.3.0. Only probes detect an old member's crash, and it serves no
// ShardQuery. While encryption is being introduced, it lets any host read or
// change its encryption keys.
const (
	// StatusAge is the time for which a member has had its status. Without it,
	// work leaves an unhealthy member at once.
	StatusAge = Release030
	// Observers open shards without taking part in their rounds. With an old
	// member, each handoff waits for them, and without a quorum so does the
	// first one after it has gone.
	Observers = Release030
	// EvenShards is the assignment that gives each member an equal share. With
	// an old member, shards are assigned as with WithFewestMoves. So some move
	// when the last old member has gone, and again if one returns.
	EvenShards = Release030
	// Transfers bring the maps to a shard's next owner in a handoff. Handoffs
	// from or to an old member transfer no state, and Drain does not report that.
	Transfers = Release030
)

// Since 0.4.0. An old member takes up to 10 seconds to route a burst around an
// unresponsive member, and writers wait for it if it is slow. When a member
// returns from a partition of over a minute, the old one can briefly drop
// healthy members, and start their shards.
const (
	// Bundles put several messages into one message of a stream.
	Bundles = Release040
	// Slots number the calls in progress to one member. Requests from and to an
	// old member are limited to 262,144 in 30 seconds. Under overload, they are
	// retried for 15 seconds instead of failing with ErrOverloaded.
	Slots = Release040
	// NestedCalls are requests that say which shard's handler makes them. With an
	// old member, handlers that call each other's shards can fail in a handoff.
	NestedCalls = Release040
	// Fetches bring confirmed writes to a shard's next owner in a failover. An
	// old member neither fetches nor delivers them.
	Fetches = Release040
	// ShardExtension is the fields of shards.Extension. An old member restarts a
	// poison shard without backoff, and when a partition heals, the owner with
	// the higher epoch stays. If it starts the shards of a member that is cut
	// off during Drain, Drain can return nil.
	ShardExtension = Release040
)

// Since 0.5.0. An old member's Sync waits for one replica, even with a quorum,
// and its visitors count as replicas. Its bursts can reach visitors seconds
// late. It has its own rules for crash backoff, and routes requests to a
// returning member at once. It does not list its maps to the command, which can
// still read and write them by name, except for member maps and reads of empty
// maps.
const (
	// Pushes are answered at once, and by packet if they ask for no stream.
	Pushes = Release050
	// CallContext is the timeout, headers and cancellation of a request. Calls
	// from and to an old member carry no trace context, and declared errors
	// arrive as a plain RemoteError. A request to it is dropped after 15 seconds
	// in the send queue, and it stops receiving a message after TCPTimeout.
	CallContext = Release050
	// Eviction lets the oldest tombstones give way when the store is full. With
	// an old member, no member evicts, so a full store refuses writes.
	Eviction = Release050
)
