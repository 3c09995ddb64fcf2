package memberlist

import (
	"fmt"
	"time"
)

// Delegate sends and receives data of the application. docs/delegates.md shows
// how to implement one.
//
// The methods of all delegates are called without a lock, and concurrently
// unless stated otherwise. They may call every method of Memberlist, with one
// exception: a method that handles an event (NotifyJoin, NotifyLeave,
// NotifyUpdate, NotifyConflict or NotifyPingComplete) must not wait for Join,
// Leave, UpdateNode, UpdateMeta, WaitReady, Shutdown or their variants, because
// these wait until the event has been handled.
//
// A method that blocks does not stop failure detection. A panic crashes the
// process. No delegate is called after Shutdown.
type Delegate interface {
	// NodeMeta returns the metadata of this node, at most limit bytes. It is
	// called by Create and UpdateNode, which return ErrMetaTooLarge if the
	// metadata is longer. It is not called if Config.Meta is set, or after
	// UpdateMeta. The slice is copied.
	NodeMeta(limit int) []byte

	// NotifyMsg handles a user message: a message or broadcast of the
	// application. The slice belongs to the application. A message does not
	// contain its sender, and a broadcast usually arrives several times. It
	// may arrive before NotifyJoin for a sender that has just joined.
	//
	// Messages from packets are delivered in order by one goroutine, and wait
	// while NotifyMsg blocks. If too many wait, further ones are dropped: see
	// Config.HandoffQueueDepth. While NotifyMsg is far behind, a message that
	// equals a waiting one is dropped, too.
	//
	// Messages from streams are delivered concurrently. If too many of them
	// wait, their senders block, and calls of MergeRemoteState may be skipped.
	//
	// Membership events wait briefly until earlier messages have been handled.
	// While a new node joins, messages from packets wait briefly until
	// MergeRemoteState has returned.
	NotifyMsg([]byte)

	// GetBroadcasts returns user messages to send to other members.
	// TransmitLimitedQueue.GetBroadcasts implements it. The lengths of the
	// messages, plus overhead for each, should not exceed limit in total;
	// messages beyond it are sent in further packets. Both arguments vary, and
	// limit may be 0. The messages must not be modified afterwards. Calls do not
	// overlap.
	//
	// The node calls it at once when a TransmitLimitedQueue that it uses gets a
	// broadcast. With a queue of your own, call Memberlist.PollBroadcasts after
	// each addition. Otherwise the node polls for its messages, and may take a
	// long backlog for a state.
	//
	// GetBroadcasts may return the current state in every call. The node first
	// takes it for a backlog, and then sends it only at the pace of gossip rounds.
	// Leave does not wait for a state that it has seen for long.
	GetBroadcasts(overhead, limit int) [][]byte

	// LocalState returns the state to send to another node. join is true if one
	// of the two nodes is joining. It is called for push/pulls, and for the
	// handover of a node that leaves with unsent broadcasts: on that node, and
	// sometimes on the receiver. If it blocks for longer than Config.TCPTimeout,
	// the push/pull fails. The slice must not be modified afterwards.
	LocalState(join bool) []byte

	// MergeRemoteState handles the state of another node. It is not called for
	// an empty state. Before the call, the node delivers the events that the
	// push/pull has caused, unless the context of the join ends first. It may
	// block, which delays that push/pull and the readiness of a new node. join
	// has the same meaning as in LocalState. The slice belongs to the
	// application.
	MergeRemoteState(buf []byte, join bool)
}

// EventDelegate receives membership events, including those about this node.
// The methods are called one at a time and in order.
//
// While a method blocks, further events wait. So do messages from packets,
// MergeRemoteState, and calls such as Join. If more than 16,384 events wait,
// those that are outdated by later events about the same member are removed.
//
// The Nodes may be kept, but not modified.
type EventDelegate interface {
	// NotifyJoin is called when a node becomes a member: a new one, or one that
	// was dead or had left. For this node, it is called before Create returns.
	NotifyJoin(*Node)

	// NotifyLeave is called when a member has failed or left. The State of the
	// Node is StateDead or StateLeft.
	NotifyLeave(*Node)

	// NotifyUpdate is called when the metadata of a member has changed, or the
	// address of this node.
	//
	// It is also called for this node when another member has declared it dead
	// and it has refuted that: once for each death, never for a suspicion. The
	// others may have taken over its work meanwhile.
	NotifyUpdate(*Node)
}

// AliveDelegate decides which nodes may be members.
type AliveDelegate interface {
	// NotifyAlive returns an error if peer must not be a member, or not with
	// this address or metadata. It is called for every alive message, also
	// about known members and the local node. It should return quickly: while
	// it runs, alive messages from packets wait, including refutations, so this
	// node may declare live members dead.
	//
	// If NotifyAlive refuses the local node in Create, the node sees the
	// members, but is not one itself. The next Join calls NotifyAlive again.
	// peer may be kept, but not modified.
	NotifyAlive(peer *Node) error
}

// ConflictDelegate receives name conflicts.
type ConflictDelegate interface {
	// NotifyConflict is called when another node uses the name of an existing
	// member. The existing member still answers, and keeps its name. A node that
	// has restarted at another address causes no conflict. If the name is that
	// of this node, existing is this node, and other has answered a ping.
	//
	// NotifyConflict may be called repeatedly for the same nodes. It is called
	// in order with the methods of EventDelegate. The Nodes may be kept, but not
	// modified.
	NotifyConflict(existing, other *Node)
}

// MergeDelegate decides whether to merge with another cluster.
type MergeDelegate interface {
	// NotifyMerge returns an error to refuse a join. peers are the members that
	// the other node knows, in any state. NotifyMerge is called on both nodes,
	// and Join returns the error. It can also refuse a reconnect, but after a
	// short partition gossip merges the sides anyway. It may block for up to
	// Config.TCPTimeout. The Nodes may be kept, but not modified.
	NotifyMerge(peers []*Node) error
}

// PingDelegate adds data to probes, for example to measure the network.
type PingDelegate interface {
	// AckPayload returns data to send with the ack of a ping. If it takes
	// longer than 10 ms, the ack is sent without payload. The data must fit
	// into a packet and must not be modified afterwards.
	AckPayload() []byte

	// NotifyPingComplete is called when another member has answered a probe
	// directly and in time. It is called in order with the methods of
	// EventDelegate. payload is the data from the AckPayload of that member, or
	// nil. It belongs to the application.
	NotifyPingComplete(other *Node, rtt time.Duration, payload []byte)
}

// NodeEventType is the kind of a NodeEvent.
type NodeEventType int

// The kinds of events: see EventDelegate.
const (
	NodeJoin NodeEventType = iota
	NodeLeave
	NodeUpdate
)

// String returns the kind in lower case.
func (t NodeEventType) String() string {
	switch t {
	case NodeJoin:
		return "join"
	case NodeLeave:
		return "leave"
	case NodeUpdate:
		return "update"
	default:
		return fmt.Sprintf("NodeEventType(%d)", int(t))
	}
}

// NodeEvent is an event that a ChannelEventDelegate sends.
type NodeEvent struct {
	Event NodeEventType
	Node  *Node // may be kept, but not modified
}

// ChannelEventDelegate is an EventDelegate that sends each event to a channel.
// A slow receiver delays further events. Start to receive before calling
// Create, which sends the first event, and do not close the channel.
type ChannelEventDelegate struct {
	Ch chan<- NodeEvent
}

// NotifyJoin sends a NodeJoin event.
func (c *ChannelEventDelegate) NotifyJoin(n *Node) { c.Ch <- NodeEvent{NodeJoin, n} }

// NotifyLeave sends a NodeLeave event.
func (c *ChannelEventDelegate) NotifyLeave(n *Node) { c.Ch <- NodeEvent{NodeLeave, n} }

// NotifyUpdate sends a NodeUpdate event.
func (c *ChannelEventDelegate) NotifyUpdate(n *Node) { c.Ch <- NodeEvent{NodeUpdate, n} }

// NodeState is a member with details of its state in the local member table. It
// is a snapshot, like Node.
type NodeState struct {
	Node
	Incarnation uint32        // incarnation number of the latest accepted message about the member
	State       NodeStateType // same as Node.State; StateSuspect if suspected, even without Config.ReportSuspects
	StateChange time.Time     // when State changed last
}

// DeadOrLeft reports whether the member has failed or left.
func (n *NodeState) DeadOrLeft() bool { return n.State == StateDead || n.State == StateLeft }

// NodeSelectionDelegate selects the members for gossip and periodic push/pulls,
// usually to keep traffic inside a zone.
type NodeSelectionDelegate interface {
	// SelectNodes returns the selected members, and a preferred member that is
	// always among the targets of gossip and periodic push/pulls. preferred
	// need not be in selected; nil means none. If both results are empty,
	// nothing is gossiped.
	//
	// nodes contains the local node and all members in random order, including
	// suspected ones and those that have failed or left within
	// Config.GossipToTheDeadTime. SelectNodes must not modify the slice or the
	// nodes, but it may return and keep them. Members that have left, and the
	// local node, are never contacted, even if they are selected.
	//
	// SelectNodes is called once a second and when members change. Calls do not
	// overlap. While SelectNodes blocks, its previous result is used, and new
	// members are not selected.
	SelectNodes(nodes []*NodeState) (selected []*NodeState, preferred *NodeState)
}
