package workload

import (
	"bytes"
	"encoding/binary"
	"slices"
	"sync/atomic"
	"time"

	"github.com/memberlist/memberlist/dev/compare/adapter/ours"
	"github.com/memberlist/memberlist/dev/compare/harness"
)

// A message begins with its type. A write continues with its number.
const (
	typeWrite  = 'w'
	typeStatus = 's' // it continues with the index of its sender
	numberSize = 4
)

// The arguments that a Delegate gets, in bytes.
const (
	metaLimit       = 512
	messageOverhead = 3
	packetSize      = 1400
)

// Sizes of writes in bytes.
const (
	smallWrite = 100
	largeWrite = 800 // a packet holds only one
)

func encodeWrite(number, size int) []byte {
	msg := make([]byte, size)
	msg[0] = typeWrite
	binary.BigEndian.PutUint32(msg[1:], uint32(number))
	return msg
}

func numberOf(write []byte) int { return int(binary.BigEndian.Uint32(write[1:])) }

// A member is a process of the program. It is the Delegate and the log of its
// node.
type member struct {
	cluster  *cluster
	index    int
	library  harness.Kind
	node     harness.Node
	outbox   harness.Outbox // may be nil
	newQueue func() harness.DelegateQueue
	queue    harness.DelegateQueue
	ended    chan struct{}

	// A Kind replaces some of these.
	publish func(msg []byte) // takes a write of this member
	enqueue func(msg []byte) // takes any write that is to be sent
	get     func(overhead, limit int) [][]byte
	notify  func(msg []byte)
	onNews  func(msg []byte) // takes a received write that is new
	state   func() []byte
	merge   func(state []byte, join bool)

	silent      atomic.Bool // it makes no writes
	leaving     atomic.Bool // Leave has been called
	leaveTime   time.Duration
	stateCalls  atomic.Int64  // calls of LocalState since resetTotals, and before Leave
	leaveStates atomic.Int64  // calls of LocalState during Leave
	warned      atomic.Bool   // it has logged that writes may be lost
	complained  atomic.Bool   // require has failed
	heard       atomic.Uint64 // has a bit for each member whose status has arrived since resetTotals

	// cluster.mu guards these.
	ready    time.Time // when its Join returned
	back     time.Time // when it returned from a stall, or joined a running cluster
	arrivals []arrival // by the number of the write
}

// An arrival says when a member got a write. The zero value means not yet.
type arrival struct {
	at     time.Time
	merged bool // from a push/pull
}

func newMember(c *cluster, index int, library harness.Kind, newQueue func() harness.DelegateQueue) *member {
	m := &member{cluster: c, index: index, library: library, newQueue: newQueue, queue: newQueue(), ended: make(chan struct{})}
	m.publish = func(msg []byte) { m.enqueue(msg) }
	m.enqueue = func(msg []byte) { m.queue.Add(msg, nil) }
	m.onNews = func(msg []byte) { m.enqueue(msg) }
	m.get, m.notify, m.state, m.merge = m.queue.GetBroadcasts, m.receive, m.snapshot, m.restore
	c.Kind.change(m)
	return m
}

// require fails the test if a node has passed arguments that programs do not
// expect. It judges both libraries, so it asks no more than the reference does.
func (m *member) require(ok bool, call string, args ...any) {
	if !ok && !m.complained.Swap(true) {
		m.cluster.t.Errorf("%s, member %d: unexpected call of %s with %v", m.cluster.library, m.index, call, args)
	}
}

func (m *member) NodeMeta(limit int) []byte {
	m.require(limit == metaLimit, "NodeMeta", limit)
	return nil
}

func (m *member) NotifyMsg(msg []byte) {
	m.require(len(msg) > 0, "NotifyMsg", msg)
	m.notify(msg)
}

func (m *member) GetBroadcasts(overhead, limit int) [][]byte {
	m.require(overhead == messageOverhead && overhead < limit && limit <= packetSize, "GetBroadcasts", overhead, limit)
	return m.get(overhead, limit)
}

func (m *member) MergeRemoteState(state []byte, join bool) {
	m.require(len(state) > 0 && (!join || m.cluster.mayBeJoining()), "MergeRemoteState", len(state), join)
	m.merge(state, join)
}

func (m *member) LocalState(join bool) []byte {
	m.require(!join || m.cluster.mayBeJoining(), "LocalState", join)
	if m.leaving.Load() {
		m.leaveStates.Add(1)
	} else {
		m.stateCalls.Add(1)
	}
	return m.state()
}

// Write takes a line of the node's log.
func (m *member) Write(line []byte) (int, error) {
	if bytes.Contains(line, []byte("may be lost")) {
		m.warned.Store(true)
	}
	return len(line), nil
}

// receive handles a message.
func (m *member) receive(msg []byte) {
	switch {
	case msg[0] == typeStatus:
		m.heard.Or(1 << msg[1])
	case msg[0] != typeWrite:
		m.cluster.damaged.Add(1)
	case m.learn(numberOf(msg), false):
		m.onNews(bytes.Clone(msg))
	}
}

// learn records that the member has a write, and reports whether it is new.
func (m *member) learn(number int, merged bool) bool {
	c := m.cluster
	c.mu.Lock()
	defer c.mu.Unlock()
	if known := m.arrival(number); !known.at.IsZero() {
		if known.merged && !merged {
			c.writes[number].overtaken = true
		}
		return false
	}
	m.arrivals = append(m.arrivals, make([]arrival, len(c.writes)-len(m.arrivals))...)
	c.lastArrival = time.Now()
	m.arrivals[number] = arrival{c.lastArrival, merged}
	return true
}

// arrival needs cluster.mu.
func (m *member) arrival(number int) arrival {
	if number >= len(m.arrivals) {
		return arrival{}
	}
	return m.arrivals[number]
}

// snapshot returns the numbers of the member's writes, after a format version.
func (m *member) snapshot() []byte {
	m.cluster.mu.Lock()
	defer m.cluster.mu.Unlock()
	state := []byte{1}
	for number, a := range m.arrivals {
		if !a.at.IsZero() {
			state = binary.BigEndian.AppendUint32(state, uint32(number))
		}
	}
	return state
}

// restore adds the writes of a snapshot. It does not queue them.
func (m *member) restore(state []byte, _ bool) { m.learnAll(state) }

// learnAll adds the writes of a snapshot, and returns the numbers of the new ones.
func (m *member) learnAll(state []byte) (news []int) {
	for i := 1; i < len(state); i += numberSize {
		if number := int(binary.BigEndian.Uint32(state[i:])); m.learn(number, true) {
			news = append(news, number)
		}
	}
	return news
}

// work lets time pass, unless the process has ended.
func (m *member) work(d time.Duration) {
	select {
	case <-time.After(d):
	case <-m.ended:
	}
}

// poll calls PollBroadcasts, which the reference lacks.
func (m *member) poll() {
	m.cluster.mu.Lock()
	defer m.cluster.mu.Unlock()
	if slices.Contains(m.cluster.members, m) && m.node.Kind() == harness.Ours { // otherwise it has no node yet
		ours.List(m.node).PollBroadcasts()
	}
}

// repeat calls f once in each interval, until the process ends.
func (m *member) repeat(interval time.Duration, f func()) {
	for {
		select {
		case <-time.After(interval):
			f()
		case <-m.ended:
			return
		}
	}
}

// consume calls f for each message of a channel, until the process ends.
func (m *member) consume(messages <-chan []byte, f func([]byte)) {
	for {
		select {
		case msg := <-messages:
			f(msg)
		case <-m.ended:
			return
		}
	}
}

// end ends the process, unless it has ended.
func (m *member) end() {
	select {
	case <-m.ended:
	default:
		close(m.ended)
		_ = m.node.Shutdown() // never fails
	}
}
