// Package cluster lets the instances of a service share data and work, without a
// database or a broker. It is built on the membership of package memberlist.
//
// Each instance runs the same program, with the same seeds:
//
//	node := cluster.New(memberlist.DefaultLANConfig(), cluster.Options{
//		Seeds: discover.Static("10.0.0.1", "10.0.0.2"),
//	})
//	flags := cluster.OpenMap[bool](node, "flags")
//	if err := node.Start(ctx); err != nil { // joins, and gets the data
//		return err
//	}
//	defer node.Close() // hands its changes over, and leaves
//
//	if err := flags.Put("new checkout", true); err != nil {
//		return err
//	}
//	for change := range flags.Watch(ctx) { // the entries, then each change
//		log.Println(change.Key, "is", change.Value)
//	}
//
// A [Node] offers these parts:
//
//   - A [Map] is a map that all members share.
//   - A [MemberMap] holds one value for each member, such as its load.
//   - A [Topic] delivers messages to all subscribers on all members.
//   - A [Query] is a request from one member to another.
//   - A [Quorum] reports whether a majority of a given list of members is
//     present.
//   - [Node.Members] and [Node.WatchMembers] return members with their [Status]
//     and tags.
//   - [Node.Owners] selects the members that are responsible for a key.
//   - [Shards] run each part of some work on one member, and [Node.Drain] hands
//     them over. A [ShardQuery] is a request to the member that runs a shard.
//   - [Node.RotateKey] replaces the encryption key of all members.
//
// Members trust each other: any member can change any data. Set SecretKey in the
// [memberlist.Config], so that no other host can become a member.
//
// # Maps
//
// All members end with the same value, whatever was lost, separated or restarted
// in between. The last write wins, by the clocks of the writers, so run NTP. A
// member can always replace the value that Get returns on it. There are no
// transactions and no locks: of two simultaneous updates, one is lost.
//
// A change reaches the others within milliseconds on a healthy network, and the
// folder [Options].Dir within a second. It is safe when [Node.Sync] or
// [Node.Close] has returned nil: it is then in that folder, and at another member
// if one has the map. A map exists as long as one member has it in its memory or
// folder.
//
// Write after [Node.Start] has returned. Earlier writes are defaults: they fill
// only keys without a value.
//
// In a [MemberMap], each member changes only its own value. The value is removed
// a minute after the member has left or failed. Use a Map to keep values.
//
// # Topics
//
// Each subscriber receives each message at most once, in any order. New
// subscribers receive no earlier messages. A subscriber misses messages if it
// reads too slowly, if it is cut off from the publisher for a minute, or if its
// member has no room for them. [Message].Missed and [Topic.Gaps] then tell it.
//
// # Queries, shards and quorums
//
// Query: The handler runs at most once for each request, even if its process
// restarts. It may have run even if the caller receives no response.
//
// Shards: In a planned move, the next owner starts a shard after its function has
// returned, and sees what that has written to maps. After a failure, it sees each
// change for which [Node.Sync] had returned nil, if a member that has the change
// is reachable. A shard can run twice if a member that still runs it is declared
// dead, or if members do not find each other.
// [WithQuorum] prevents that, provided that the function returns within the
// lease after its context has ended. Even with a quorum, a shard runs twice if its
// function outlasts [Options].LeaveTimeout in Close, for a moment after its process
// was paused, and in a partition if a voter is replaced while its old process
// still runs. Use [Shard].Epoch to protect a database.
//
// ShardQuery: The handler runs at most once, on a member that runs the shard. In
// a planned move no request fails, if the move ends before its deadline and the
// handlers finish within the time of [WithGracePeriod].
//
// Quorum: Once both sides of a partition have noticed it, at most one of them
// has quorum. It is neither a leader election nor a lock. For a leader, run a
// single shard: see docs/recipes/leader.md.
//
// # Values
//
// Values of type []byte and string are sent unchanged. Types with MarshalBinary
// and UnmarshalBinary use these methods, all others are sent as JSON. Fields that
// package json ignores, such as unexported ones, are not stored. If JSON would
// change another part of a value, such as text that is not valid UTF-8, Put
// returns an error. What an interface contains is returned with the type that
// package json uses for it: a number in a Map[any] becomes a float64.
//
// If this program cannot decode a value, for example one that a newer version of
// the program has written, it treats the key as absent, and Update returns an
// error. The value remains stored for other members.
//
// # Other delegates and members
//
// The Delegate and Events of the configuration still receive all their calls.
//
// Members that do not use this package can be in the same cluster. If they run
// hashicorp/memberlist, their delegates receive the messages of this package, and
// must ignore them.
//
// # Corner cases
//
// The manual has the rare exceptions to these guarantees, in docs/corner-cases.md:
// for example clocks that differ, a member that starts alone, or one that returns
// after more than [Options].TombstoneTTL.
package cluster
