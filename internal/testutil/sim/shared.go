package sim

import (
	"math/rand/v2"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/replica"
	"github.com/memberlist/memberlist/internal/core/swim"
	"github.com/memberlist/memberlist/internal/core/wire"
)

// SharedData has the settings of the data that all nodes share. The nodes then
// behave like those of package cluster.
type SharedData struct {
	MaxBytes     int           // maximum size of a node's store
	TombstoneTTL time.Duration // how long nodes remember that a value was deleted
	// OnlyMap makes the nodes share only a map, without the member map (one
	// value per member) and the topic.
	OnlyMap bool
	// Disks makes each node store its map on the disk of its host. If a node is
	// restarted on the same host, it restores the map.
	Disks bool
	// Skew, unless nil, returns the error of a node's wall clock when the node
	// starts.
	Skew func(n *Node) time.Duration
}

// shared is a node's copy of the shared data, with a simulated application that
// reads all changes. The data is stored in a replica.Member, as in the library.
type shared struct {
	node     *Node
	member   *replica.Member
	start    time.Duration      // when the node was started
	skew     time.Duration      // error of the wall clock
	spaces   [3]*replica.Space  // the map, the member map and the topic; the store calls each of them a space
	watchers [2]replica.Watcher // of the map and the member map
	messages replica.Subscriber // of the topic
	reader   reader
	nextTick time.Duration         // time of the next call of Tick
	tickSet  bool                  // nextTick is valid
	sent     [32]int               // number of messages sent to single members, by kind
	bytes    int                   // total size of these messages
	disk     *disk                 // nil without SharedData.Disks
	restored map[string]keyVersion // the entries that were restored from the disk
}

// startShared gives the node an empty store of shared data, if the cluster
// shares data.
func (n *Node) startShared() {
	set := n.sim.opt.Shared
	if set == nil {
		return
	}
	d := &shared{node: n, start: n.sim.now}
	if set.Skew != nil {
		d.skew = set.Skew(n)
	}
	o := replica.Options{
		Self: n.Name, MaxBytes: set.MaxBytes, TombstoneTTL: set.TombstoneTTL,
		MaxBroadcast:   n.sim.opt.Settings.PacketSize * 2 / 3, // as in package cluster
		RetransmitMult: n.sim.opt.Settings.RetransmitMult,
		Rand:           rand.New(rand.NewPCG(n.sim.opt.Seed, 3<<32+uint64(n.index))),
	}
	o.Persistent = set.Disks
	if h := n.sim.hooks; h != nil && h.replica != nil {
		h.replica(&o)
	}
	d.member = replica.NewMember(o)
	for kind := range d.spaces {
		if set.OnlyMap && replica.Kind(kind) != replica.Map {
			break
		}
		d.spaces[kind], _ = d.member.Open(d.time(), replica.Kind(kind), "test")
	}
	n.shared = d
	if set.Disks {
		d.restore()
	}
	d.step((*replica.Member).Start)
	n.sim.After(bootstrapTimeout, func() {
		if !n.gone {
			d.member.Running(d.time()) // its output is taken in the next step
			d.schedule()
		}
	})
}

// bootstrapTimeout is how long a new node looks for other members, as in package
// cluster.
const bootstrapTimeout = 10 * time.Second

// time returns the monotonic and the wall clock of the node. Both also advance
// while the node is paused.
func (d *shared) time() replica.Time {
	s := d.node.sim
	return replica.Time{Now: s.now - d.start, Wall: uint64(epoch.Add(s.now + d.skew).UnixMicro())}
}

// step calls f, which passes an input to the store. Then it processes the
// store's output in the same order as package cluster.
func (d *shared) step(f func(m *replica.Member, t replica.Time)) {
	n, t := d.node, d.time()
	f(d.member, t)
	out := d.member.Take()
	if h := n.sim.hooks; h != nil && h.data != nil {
		h.data(n, &out)
	}
	for _, c := range out.Changes {
		if c.Gap {
			continue
		}
		d.changed(c)
	}
	if out.Broadcast {
		n.messages.wake()
	}
	for _, m := range out.Messages {
		d.send(m)
	}
	d.checkSize()
	d.schedule()
}

// changed notifies the application's watchers or its subscriber of a change.
func (d *shared) changed(c replica.Change) {
	switch c.Space {
	case d.spaces[replica.Map]:
		d.watchers[replica.Map].Add(c)
	case d.spaces[replica.MemberMap]:
		d.watchers[replica.MemberMap].Add(c)
	case d.spaces[replica.Topic]:
		d.messages.Add(d.time().Now, c)
	}
}

// schedule sets the timer for the next Tick, unless it already fires earlier.
func (d *shared) schedule() {
	s := d.node.sim
	at, ok := d.member.Next()
	if at = max(d.start+at, s.now+time.Millisecond); ok && (!d.tickSet || at < d.nextTick) {
		d.nextTick, d.tickSet = at, true
		s.events.add(at, d)
	}
}

// run is called when the timer for the next Tick fires.
func (d *shared) run(s *Sim) {
	switch {
	case d.node.gone || !d.tickSet || s.now < d.nextTick:
	case d.node.stalls.paused:
		d.node.stalls.in = append(d.node.stalls.in, d) // runs after the pause
	default:
		d.tickSet = false
		s.hashNumber(uint64(s.now))
		s.hashNumber(uint64(d.node.index))
		d.step((*replica.Member).Tick)
	}
}

// send sends a message to one member: as a packet if it is short, else over a
// stream.
func (d *shared) send(m replica.Message) {
	n, to, msg := d.node, m.To, m.Msg
	row, ok := n.machine.Lookup(to)
	if !ok || !aliveOrSuspect(row.State) {
		return
	}
	d.sent[msg[len(replica.Prefix)]]++ // the prefix is followed by the kind of the message
	d.bytes += len(msg)
	if !m.Stream && len(msg) <= n.budget(false)-1 { // 1 byte for wire.TypeUser
		target := swim.Target{Name: to, Addr: row.Addr}
		n.put(&target, [][]byte{append([]byte{byte(wire.TypeUser)}, msg...)})
		return
	}
	sentAt := n.sim.now
	n.open(&stream{
		purpose: toSend, hostNum: n.sim.hostAt(row.Addr), state: msg, deadline: sentAt + n.sim.opt.Settings.StreamTimeout,
		done: func(_ int, err error) {
			if err != nil && m.Stream {
				m.Msg = replica.Delayed(msg, n.sim.now-sentAt)
				d.step(func(r *replica.Member, t replica.Time) { r.Undelivered(t, m) })
			}
		},
	})
}

// sharedMessage is a received message about shared data. The store processes it
// after the other messages of the packet. This is also the usual order in the
// library, where another goroutine does it.
type sharedMessage struct {
	to   *Node
	body string
}

// readShared reports whether a user message is about shared data. If it is,
// readShared passes it to the node's store. A node without a store ignores it.
func (n *Node) readShared(msg []byte) bool {
	if len(msg) <= len(replica.Prefix) || string(msg[:len(replica.Prefix)]) != replica.Prefix {
		return false
	}
	if n.shared != nil {
		n.sim.events.add(n.sim.now, &sharedMessage{n, string(msg[len(replica.Prefix):])})
	}
	return true
}

// run passes the message to the store of the receiver. If the receiver is held
// or paused, this happens afterwards.
func (m *sharedMessage) run(s *Sim) {
	n := m.to
	if n.gone || n.postpones(m) {
		return
	}
	if h := s.hooks; h != nil && h.receive != nil {
		m.body = h.receive(n, m.body)
	}
	n.shared.step(func(r *replica.Member, t replica.Time) {
		if err := r.Receive(t, []byte(m.body)); err != nil {
			s.violate(n, "", invEncoding, "shared data of kind %d: %v", m.body[0], err)
		}
	})
}

// noteMember notifies the store when a member joins or departs.
func (d *shared) noteMember(e *swim.Event) {
	switch e.Kind {
	case swim.Joined:
		d.member.Joined(d.time(), e.Member.Name)
		if e.Member.Name != d.node.Name {
			d.node.sim.After(0, d.searched) // after the other members of the same table
		}
	case swim.Departed:
		d.member.Left(d.time(), e.Member.Name)
		d.schedule()
	}
}

// searched tells the store that the node has joined the others.
func (d *shared) searched() {
	if !d.node.gone {
		d.member.Searched(d.time()) // its output is taken in the next step
		d.schedule()
	}
}

// ShiftClock moves the node's wall clock forward by d, or back if d is
// negative.
func (n *Node) ShiftClock(d time.Duration) {
	if n.shared != nil {
		n.trace("wall clock moves by %v", d)
		n.sim.faults[ClockSet]++
		n.shared.skew += d
	}
}

// Put sets a key of the shared map. The value expires after ttl, unless it is
// 0.
func (n *Node) Put(key, value string, ttl time.Duration) (err error) {
	n.shared.step(func(m *replica.Member, t replica.Time) { err = m.Put(t, n.shared.spaces[replica.Map], key, value, ttl) })
	return err
}

// Get returns the value of a key of the shared map.
func (n *Node) Get(key string) (value string, ok bool) {
	v, ok := n.shared.spaces[replica.Map].Get(key)
	return v.Data, ok
}

// Delete removes a key of the shared map.
func (n *Node) Delete(key string) {
	n.shared.step(func(m *replica.Member, t replica.Time) { _ = m.Delete(t, n.shared.spaces[replica.Map], key) })
}

// Set sets the node's own value in the member map.
func (n *Node) Set(value string) (err error) {
	n.shared.step(func(m *replica.Member, t replica.Time) {
		err = m.Put(t, n.shared.spaces[replica.MemberMap], n.Name, value, 0)
	})
	return err
}

// Publish sends a message to the subscribers of the topic, which are all nodes.
// It returns the number of the message.
func (n *Node) Publish(value string) (seq uint64, err error) {
	n.shared.step(func(m *replica.Member, t replica.Time) {
		seq, err = m.Publish(t, n.shared.spaces[replica.Topic], value)
	})
	return seq, err
}

// waiting reports whether the store has broadcasts. d may be nil.
func (d *shared) waiting() bool { return d != nil && d.member.HasBroadcasts() }
