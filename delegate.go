package memberlist

import (
	"fmt"
	"sync"
	"time"

	"github.com/memberlist/memberlist/internal/engine"
	"github.com/memberlist/memberlist/internal/packet"
	"github.com/memberlist/memberlist/internal/stream"
	"github.com/memberlist/memberlist/internal/swim"
	"github.com/memberlist/memberlist/internal/wire"
)

// Delegate sends and receives data of the application.
//
// The methods of all delegates are called without a lock, and concurrently
// unless stated otherwise. They may call every method of Memberlist, with one
// exception: a method that handles an event (NotifyJoin, NotifyLeave,
// NotifyUpdate, NotifyConflict or NotifyPingComplete) must not wait for Join,
// Leave, UpdateNode, UpdateMeta, Shutdown or their variants, because these wait
// until the event has been handled. No delegate is called after Shutdown.
//
// A panic in a delegate ends the process. Only a panic in NodeMeta can be
// recovered, because it runs on the goroutine that has called Create or
// UpdateNode.
type Delegate interface {
	// NodeMeta returns the metadata of this node, at most limit bytes. It is
	// called by Create and UpdateNode, which return ErrMetaTooLarge if the
	// metadata is longer. It is not called if Config.Meta is set, or after
	// UpdateMeta. The slice is copied.
	NodeMeta(limit int) []byte

	// NotifyMsg handles a user message: a message or broadcast of the
	// application. The slice belongs to the application. A message does not
	// contain its sender, and a broadcast may arrive several times.
	//
	// Messages from packets are delivered in order by one goroutine. While
	// NotifyMsg is blocked, about Config.HandoffQueueDepth messages can wait.
	// Further messages are dropped and counted.
	//
	// Messages from streams are delivered concurrently. If too many of them
	// wait, no further ones are read, and their senders block.
	//
	// Before the node delivers a membership event, it waits for up to 100 ms
	// until NotifyMsg has handled all earlier messages. So when NotifyLeave is
	// called, the earlier messages of that member have usually been handled. If
	// NotifyMsg calls a method that waits for events, such as Join, the events
	// and NotifyMsg wait for each other for up to 100 ms.
	//
	// During a Join, messages from packets wait until MergeRemoteState has
	// returned, for at most 1 s. So the application has the state of the other
	// node before it receives these messages, and can ignore messages that the
	// state already includes.
	NotifyMsg([]byte)

	// GetBroadcasts returns user messages to send to random members.
	// TransmitLimitedQueue.GetBroadcasts implements it. The lengths of the
	// messages, plus overhead for each, should not exceed limit in total.
	// Messages beyond limit are sent in further packets. The messages must not
	// be modified afterwards. If Config.LargeBroadcastSize is set,
	// GetBroadcasts is also called with a larger overhead and limit.
	//
	// Calls of GetBroadcasts do not overlap. It is called:
	//
	//   - within a few milliseconds after a broadcast was added to a
	//     TransmitLimitedQueue that GetBroadcasts uses, or after
	//     PollBroadcasts, and then repeatedly until it returns nothing;
	//   - within a few milliseconds after NotifyMsg has returned, because it
	//     may have queued a broadcast;
	//   - every Config.GossipInterval, unless the application has called
	//     PollBroadcasts;
	//   - sometimes when a ping or an ack is sent, to fill the packet;
	//   - by Leave, until it returns nothing.
	GetBroadcasts(overhead, limit int) [][]byte

	// LocalState returns the state to send to another node. join is true if one
	// of the two nodes is joining. LocalState is called for the push/pull of a
	// join, every Config.PushPullInterval, and several times when a failed
	// member has returned. If it blocks for longer than Config.TCPTimeout, the
	// push/pull fails. The slice must not be modified afterwards.
	LocalState(join bool) []byte

	// MergeRemoteState handles the state of another node. It is not called for
	// an empty state. Before the call, the node delivers the events that the
	// push/pull has caused, unless the context of the join ends first.
	// MergeRemoteState may block. join has the same meaning as in LocalState. The
	// slice belongs to the application.
	MergeRemoteState(buf []byte, join bool)
}

// EventDelegate receives membership events, including those about this node.
// The methods are called one at a time and in order.
//
// While a method blocks, further events wait. So do messages from packets: each
// is delivered only after the events that preceded it. Methods that wait for
// events, such as Join, also block. Failure detection continues. A method that
// has not returned after 5 s is logged. If more than 16,384 events wait, those
// that are outdated by later events about the same member are removed.
//
// A Node does not change and may be kept. It must not be modified.
type EventDelegate interface {
	// NotifyJoin is called when a node becomes a member: a new one, or one that
	// was dead or had left. For this node, it is called before Create returns.
	NotifyJoin(*Node)

	// NotifyLeave is called when a member has failed or left. The State of the
	// Node is StateDead or StateLeft.
	NotifyLeave(*Node)

	// NotifyUpdate is called when the metadata of a member has changed, or the
	// address of this node.
	NotifyUpdate(*Node)
}

// AliveDelegate decides which nodes may be members.
type AliveDelegate interface {
	// NotifyAlive returns an error if peer must not be a member, or not with
	// this address or metadata. It is called for every alive message, also
	// about known members and the local node. It should return quickly: while
	// it runs, alive messages from packets wait, including those with which
	// suspected members refute suspicions.
	//
	// If NotifyAlive refuses the local node in Create, the node sees the
	// members, but is not one itself. The next Join calls NotifyAlive again.
	// peer may be kept, but not modified.
	NotifyAlive(peer *Node) error
}

// ConflictDelegate receives name conflicts.
type ConflictDelegate interface {
	// NotifyConflict is called when another node uses the name of an existing
	// member. The existing member still answers, and keeps its name. A node
	// that has restarted at another address causes no conflict. If the name is
	// that of this node, existing is this node, and other has answered a ping.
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
	// and Join returns the error. It may block for up to Config.TCPTimeout. The
	// Nodes may be kept, but not modified.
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

// delegates are the delegates that a node uses. They are in an atomic.Pointer,
// because each can be set while the node runs.
type delegates struct {
	app      Delegate
	merge    MergeDelegate
	alive    AliveDelegate
	events   EventDelegate
	conflict ConflictDelegate
	ping     PingDelegate
}

// adopt sets a delegate to *field, unless *field is nil or the delegate is
// already set. It reports whether it has set the delegate. If the delegate is
// already set, adopt does not read *field, because the application may be
// changing this field of its Config.
func adopt[D any](delegate, field *D) bool {
	if any(*delegate) != nil || any(*field) == nil {
		return false
	}
	*delegate = *field
	return true
}

// currentPing is a PingDelegate that calls Config.Ping. The application may
// replace Config.Ping while the node runs.
type currentPing struct{ conf *Config }

// AckPayload implements PingDelegate.
func (p currentPing) AckPayload() (payload []byte) {
	if d := p.conf.Ping; d != nil {
		payload = d.AckPayload()
	}
	return payload
}

// NotifyPingComplete implements PingDelegate.
func (p currentPing) NotifyPingComplete(other *Node, rtt time.Duration, payload []byte) {
	if d := p.conf.Ping; d != nil {
		d.NotifyPingComplete(other, rtt, payload)
	}
}

// app returns the Delegate, or nil if there is none.
func (m *Memberlist) app() stream.App { return m.delegates.Load().app }

// mergeCheck returns a function that passes the members in a push/pull to the
// Merge delegate. It returns nil if there is no Merge delegate.
func (m *Memberlist) mergeCheck() func([]wire.Row) error {
	d := m.delegates.Load().merge
	if d == nil {
		return nil
	}
	return func(rows []wire.Row) error {
		if err := d.NotifyMerge(rowNodes(rows, m.conf)); err != nil {
			return &VetoError{Delegate: "merge", Err: err}
		}
		return nil
	}
}

// streamInbox adapts engine.Inbox to stream.Inbox.
type streamInbox struct {
	*engine.Inbox
	packets *packet.Endpoint
}

// Finish is called when the application has handled a user message from a
// stream.
func (b streamInbox) Finish(place engine.Place) {
	b.Inbox.Finish(place)
	b.packets.MessageHandled()
}

// DelayMessages delays the user messages in packets until release is called.
func (b streamInbox) DelayMessages() (release func()) {
	return b.Inbox.DelayMessages(false) // true would delay them only until a Join has succeeded
}

// startDelegates starts the goroutines that call the Delegate, the Alive
// delegate and the Ping delegate, as far as these are set. It does not start a
// goroutine twice.
func (m *Memberlist) startDelegates() {
	d := m.delegates.Load()
	if d.app != nil {
		m.packets.StartApp(d.app)
	}
	if d.alive != nil {
		m.packets.StartAdmission()
	}
	if d.ping != nil {
		m.packets.StartAckPayloads(d.ping.AckPayload)
	}
	m.engine.Inbox.Enable(d.conflict != nil, d.ping != nil) // events without a delegate are not queued
}

// adoption is the state of adoptDelegates.
type adoption struct {
	mu   sync.Mutex
	conf *Config // the Config that was passed to Create
}

// nodeByConfig maps each *Config to the running *Memberlist that was last
// created from it.
var nodeByConfig sync.Map

// adoptDelegates starts to use delegates that were set in the Config after
// Create: see Config.Delegate. Only Join, UpdateNode and Members call it, so that
// the program can set delegates at any other time without a data race. Programs
// that set a delegate after Join call Members sooner or later.
func (m *Memberlist) adoptDelegates() {
	m.adoption.mu.Lock()
	defer m.adoption.mu.Unlock()
	if owner, _ := nodeByConfig.Load(m.adoption.conf); owner != m {
		return
	}
	app, others := m.setDelegates()
	if app {
		m.engine.EnableUserBroadcasts()
	}
	if app || others {
		m.startDelegates()
	}
}

// setDelegates sets the delegates that are in the Config and were not set
// before. app reports whether the Delegate is one of them, and others whether
// there are others for which startDelegates must be called.
func (m *Memberlist) setDelegates() (app, others bool) {
	conf, d := m.adoption.conf, *m.delegates.Load()
	events, merge := adopt(&d.events, &conf.Events), adopt(&d.merge, &conf.Merge)
	alive, conflict, ping := adopt(&d.alive, &conf.Alive), adopt(&d.conflict, &conf.Conflict), adopt(&d.ping, &conf.Ping)
	if ping {
		d.ping = currentPing{conf}
	}
	if app = adopt(&d.app, &conf.Delegate); app {
		d.app = hideSharedData(d.app)
	}
	others = alive || conflict || ping
	if app || others || events || merge {
		next := d // a copy, so that calls without a change allocate nothing
		m.delegates.Store(&next)
	}
	return app, others
}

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

// selectNodes calls the NodeSelectionDelegate with all members.
func selectNodes(d NodeSelectionDelegate, members []swim.Member) swim.Selection {
	nodes := make([]*NodeState, len(members))
	for i, row := range members {
		nodes[i] = newNodeState(row)
	}
	selected, preferred := d.SelectNodes(nodes)
	result := swim.Selection{Members: make([]string, 0, len(selected))}
	for _, n := range selected {
		if n != nil {
			result.Members = append(result.Members, n.Name)
		}
	}
	if preferred != nil {
		result.Preferred = preferred.Name
	}
	return result
}

// newNodeState returns the NodeState of a row of the member table.
func newNodeState(row swim.Member) *NodeState {
	state := NodeStateType(row.State)
	return &NodeState{
		Node: *newNode(row.Identity, state), Incarnation: row.Incarnation, State: state, StateChange: row.Since,
	}
}
