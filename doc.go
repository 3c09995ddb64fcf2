// Package memberlist provides cluster membership and failure detection. Every
// node keeps an eventually consistent list of the members, and can sync
// application state with them through a [Delegate]. There is no leader and no
// server: nodes probe each other and gossip, as described in the papers on SWIM
// and Lifeguard.
//
// [Create] starts a node, and [Memberlist.Join] joins a cluster, given the
// address of at least one member. [Memberlist.Members] then returns all
// members, including the node itself:
//
//	conf := memberlist.DefaultLANConfig() // conf.Name is the host name
//	list, err := memberlist.Create(conf)
//	if err != nil {
//		return err
//	}
//	defer list.Shutdown()
//	if _, err := list.Join([]string{"10.0.0.7"}); err != nil {
//		return err
//	}
//	for _, n := range list.Members() {
//		fmt.Println(n.Name, n.Address())
//	}
//
// [Memberlist.Leave] notifies the other members, so that they do not declare
// the node dead. [Memberlist.Shutdown] stops the node. Methods that wait for
// other nodes have a variant with a context.
//
// The API and the wire format are compatible with
// github.com/hashicorp/memberlist. Nodes of both libraries can form one
// cluster, and a program migrates by changing the import path.
//
// # Create or cluster.New
//
// Use [Create] if the program needs the list of members, or has its own
// protocol on top of it, as programs written for hashicorp/memberlist do. The
// program then joins and leaves, and implements a [Delegate] for its own data.
//
// Use New of package [github.com/memberlist/memberlist/cluster] for
// replicated maps, pub/sub, RPC and sharded work. It creates a Memberlist,
// keeps it joined to its seeds, and needs no Delegate. Its method Memberlist
// returns that Memberlist, so all of this package is available, too.
//
// # Which list of members
//
// Most programs need only the members that are alive or suspected:
//
//   - [Memberlist.Members] returns them in a new slice.
//   - [Memberlist.AllMembers] iterates over them without a copy, for hot paths.
//   - [Memberlist.Member] finds one by its name, and [Memberlist.NumMembers]
//     counts them, both in constant time.
//
// The other lists are for status pages and tools. They include members that are
// gone, so look at Node.State:
//
//   - [Memberlist.Departed] has only members that have just failed or left.
//   - [Memberlist.MemberTable] has all that this node knows, with times and the
//     causes of failures. It costs the most.
//   - [Memberlist.MembersOf] asks another member for its list.
//   - [FetchMembers] does the same for a program that runs no node.
//
// # Events
//
// Config.Events is an [EventDelegate]. It receives an event for each member
// that joins, leaves or changes, in order and one at a time.
// [ChannelEventDelegate] sends events to a channel. A [Node] is an immutable
// snapshot that may be kept.
//
// A member that does not answer is first suspected. If it does not refute the
// suspicion within some seconds, it is declared dead. Lower values of
// Config.SuspicionMult and Config.ProbeInterval detect failures sooner, but
// cause more false positives. A crash is detected at once, and a lost host
// after Config.HostTimeout, if that is set.
//
// # Syncing application state
//
// A node's metadata, up to 512 bytes, is replicated to all members. It is set
// by Config.Meta and [Memberlist.UpdateMeta]. A [Delegate] transfers other data
// in three ways:
//
//   - Messages go to one member. [Memberlist.SendReliable] sends them over TCP,
//     [Memberlist.SendBestEffort] over UDP. Delegate.NotifyMsg receives them.
//   - Broadcasts go to all members. Delegate.GetBroadcasts returns them,
//     usually from a [TransmitLimitedQueue], and Delegate.NotifyMsg receives
//     them. A node sends a broadcast to a few members only. To reach all
//     members, each receiver must queue the broadcast again.
//   - State is data that two nodes exchange in full, periodically and when a
//     node joins. Delegate.LocalState returns the state to send, and
//     Delegate.MergeRemoteState receives the state of the other node. This
//     push/pull is the anti-entropy that repairs lost broadcasts.
//
// The program examples/delegate is a complete replicated service, and
// docs/delegates.md explains it.
//
// Delegates may call the methods of [Memberlist], with one exception: see
// [Delegate]. A delegate method that blocks does not stop failure detection.
// The documentation of each method says what the method delays.
//
// # Security
//
// Without an encryption key, any host that reaches the port can forge
// membership messages. If Config.SecretKey is set, all traffic is encrypted and
// authenticated. With a [Keyring], keys can be rotated while the cluster runs.
// SECURITY.md describes what an attacker can do with and without encryption.
//
// # Monitoring and testing
//
// [Memberlist.Explain] explains why a member has failed or a node could not
// join. [Memberlist.History] returns the events of a member, and
// [Memberlist.Stats] returns counters. [Memberlist.WaitReady] is for readiness
// probes: it waits until members reach this node and it has merged their state,
// or until it is assumed to be the cluster's first node.
//
// Config.Slog is the logger. Metrics are sent to
// github.com/hashicorp/go-metrics. Package memberlisttest has an in-memory
// network with partitions, packet loss and latency. It works with
// testing/synctest, so tests need not wait in real time.
package memberlist
