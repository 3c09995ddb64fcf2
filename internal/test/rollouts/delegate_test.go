package rollouts

import (
	"context"
	"encoding/binary"
	"strconv"
	"sync"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/discover"
)

// delegateReplica is a grow-only set that follows docs/delegates.md. Unless it is
// a stateful member, the set stays empty.
type delegateReplica struct {
	environment
	list      *memberlist.Memberlist
	queue     memberlist.TransmitLimitedQueue
	joins     context.Context // is canceled before Leave
	stopJoins context.CancelFunc

	mu  sync.Mutex
	set writeSet
}

func newDelegateReplica(env environment) *delegateReplica {
	d := &delegateReplica{environment: env}
	d.joins, d.stopJoins = context.WithCancel(context.Background())
	if d.role != monitor {
		d.conf.Delegate = d
	}
	d.conf.Stateless = d.role == gateway
	return d
}

func (d *delegateReplica) start(ctx context.Context) (err error) {
	exists := make(chan struct{})
	d.queue.RetransmitMult = d.conf.RetransmitMult
	d.queue.NumNodes = func() int { <-exists; return d.list.NumMembers() }
	d.list, err = memberlist.Create(d.conf)
	close(exists)
	if err != nil {
		return err
	}
	d.created(d.list)
	if !d.joinLoop {
		go discover.Run(d.joins, d.list, d.seeds)
	} else if !d.join() {
		go d.retryJoin()
	}
	return d.list.WaitReady(ctx)
}

// join calls Join, and reports whether it has found a member.
func (d *delegateReplica) join() bool {
	seeds, err := d.seeds(d.joins)
	if err != nil {
		return false
	}
	d.isJoining.Store(true)
	joined, err := d.list.JoinContext(d.joins, seeds)
	d.isJoining.Store(false)
	d.meter.joins.Add(int64(joined))
	return err == nil && d.list.NumMembers() > 1
}

func (d *delegateReplica) retryJoin() {
	for {
		time.Sleep(time.Second)
		if d.joins.Err() != nil || d.join() {
			return
		}
	}
}

func (d *delegateReplica) stop(graceful bool) {
	d.stopJoins()
	if graceful {
		_ = d.list.Leave(leaveTimeout) // a program exits in any case
	}
	_ = d.list.Shutdown()
}

func (d *delegateReplica) write(n int) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.set.has(n) {
		return nil
	}
	d.set.add(n)
	if n != bulk { // which is too large for gossip
		d.queue.QueueBroadcast(update(strconv.Itoa(n)))
	}
	return nil
}

// writeBehindBacklog adds a write that gossip does not reach in time, because
// the queue holds more than it carries during a Leave.
func (d *delegateReplica) writeBehindBacklog(n int) {
	for i := range 3000 {
		d.queue.QueueBroadcast(filler(i))
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.set.add(n)
}

func (d *delegateReplica) writes() writeSet {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.set
}

func (d *delegateReplica) NodeMeta(int) []byte { return nil }

func (d *delegateReplica) GetBroadcasts(overhead, limit int) [][]byte {
	return d.queue.GetBroadcasts(overhead, limit)
}

func (d *delegateReplica) NotifyMsg(msg []byte) {
	if n, err := strconv.Atoi(string(msg)); err == nil && d.role == stateful { // not a filler, or from package cluster
		must(d.write(n))
	}
}

// LocalState returns the writes. Padding follows for the bulk.
func (d *delegateReplica) LocalState(join bool) []byte {
	d.meter.localStates.Add(1)
	s := d.writes()
	if s.isEmpty() && d.nilIfEmpty {
		return nil
	}
	size := binary.Size(s)
	if s.has(bulk) {
		if join {
			d.answersJoin()
		}
		time.Sleep(d.Encoding)
		size += d.bytes
	}
	state := make([]byte, size)
	_, err := binary.Encode(state, binary.BigEndian, s)
	must(err)
	return state
}

func (d *delegateReplica) MergeRemoteState(state []byte, join bool) {
	d.meter.copies.Add(1)
	if d.role != stateful || d.onlyJoins && !join {
		return
	}
	var s writeSet
	_, err := binary.Decode(state, binary.BigEndian, &s)
	must(err)
	d.mu.Lock()
	defer d.mu.Unlock()
	if join && !d.set.has(bulk) {
		d.tracef("merges %d writes in a join", s.len())
	}
	d.set = d.set.union(s)
}

// update is the broadcast of a write.
type update string

func (u update) Name() string                          { return string(u) }
func (u update) Message() []byte                       { return []byte(u) }
func (u update) Invalidates(memberlist.Broadcast) bool { return false }
func (u update) Finished()                             {}

// filler is a large broadcast that the members ignore.
type filler int

var fillerMessage = make([]byte, 1000)

func (f filler) UniqueBroadcast()                      {}
func (f filler) Message() []byte                       { return fillerMessage }
func (f filler) Invalidates(memberlist.Broadcast) bool { return false }
func (f filler) Finished()                             {}

// must is for errors that only a corrupted message or a bug in this package
// can cause.
func must(err error) {
	if err != nil {
		panic(err)
	}
}
