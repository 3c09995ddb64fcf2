package memberlist

import (
	"bytes"
	"context"
	"fmt"
	"math"
	"sync/atomic"
	"time"

	"github.com/memberlist/memberlist/internal/core/engine"
	"github.com/memberlist/memberlist/internal/core/swim"
	"github.com/memberlist/memberlist/internal/core/wire"
	"github.com/memberlist/memberlist/internal/util/logging"
	"github.com/memberlist/memberlist/internal/util/text"
)

// metadata has the sources of the metadata of this node.
type metadata struct {
	fixed    atomic.Pointer[[]byte] // from UpdateMeta or Config.Meta; nil if Delegate.NodeMeta returns the metadata
	assigned atomic.Pointer[[]byte] // assigned to LocalNode().Meta; nil if none
	// returned has the field Meta of the latest results of LocalNode. When this
	// node changes, LocalNode returns a new Node. But a program may have kept an
	// old one, and may still assign metadata to it. Guarded by the lock of the
	// engine.
	returned engine.AssignedFields
	updates  updates // orders concurrent changes
}

// UpdateNode announces this node's metadata, which it gets from
// [Delegate.NodeMeta]. Call it after the metadata has changed: the members then get
// [EventDelegate.NotifyUpdate]. Without a [Delegate], use [Memberlist.UpdateMeta].
//
// UpdateNode waits until the announcement has been sent to enough members. After
// the timeout it returns an error, but the update continues to spread. 0 and
// negative values mean no timeout. [Memberlist.UpdateNodeContext] has the details
// and the errors.
func (m *Memberlist) UpdateNode(timeout time.Duration) error {
	ctx, cancel := withTimeout(timeout)
	defer cancel()
	return text.ExplainTimeout(m.UpdateNodeContext(ctx), timeout)
}

// UpdateNodeContext calls [Delegate.NodeMeta], announces the result, and waits
// until the announcement has been sent to enough members, or a newer
// announcement replaces it. If NodeMeta returns nothing, the node announces the
// value that the program has assigned to LocalNode().Meta.
//
// If ctx is done during the wait, the update continues to spread. But nothing is
// announced if ctx is done before [Config.Alive] has accepted the update.
//
// Errors: [ErrShutdown], [ErrLeft], [ErrMetaTooLarge], [*VetoError], and the
// error of ctx.
func (m *Memberlist) UpdateNodeContext(ctx context.Context) error {
	m.adoptDelegates()
	number := m.meta.updates.begun.Add(1)
	for {
		lastAnnounced := m.meta.updates.announced.Load()
		m.keepAssignedMeta()
		meta, err := m.nodeMeta()
		if err != nil {
			return fmt.Errorf("update: %w", err)
		}
		// If another update is announced first, meta may be outdated. Then it
		// is not announced, and skipped is true.
		skipped, err := m.update(ctx, metaUpdate{
			number: number, meta: meta,
			confirm: func() bool { return m.meta.updates.announced.Load() == lastAnnounced },
		})
		if !skipped {
			return err
		}
		if m.meta.updates.announced.Load() > number { // a later update has replaced this one
			return nil
		}
	}
}

// UpdateMeta sets the metadata of this node and announces it like
// [Memberlist.UpdateNodeContext]. Afterwards, [Delegate.NodeMeta] is not called
// any more. The slice is copied.
func (m *Memberlist) UpdateMeta(ctx context.Context, meta []byte) error {
	if len(meta) > MetaMaxSize {
		return fmt.Errorf("update: %w: %d bytes exceed %d", ErrMetaTooLarge, len(meta), MetaMaxSize)
	}
	copied := append(make([]byte, 0, len(meta)), meta...) // like bytes.Clone, but never nil
	number := m.meta.updates.begun.Add(1)
	_, err := m.update(ctx, metaUpdate{number: number, meta: copied, byMeta: true, confirm: func() bool {
		if m.meta.updates.meta > number {
			return false
		}
		m.meta.updates.meta = number
		m.meta.fixed.Store(&copied)
		m.meta.returned = nil // ignore metadata that was assigned to earlier results of LocalNode
		return true
	}})
	return err
}

// updates numbers the updates of the metadata in the order in which they begin.
type updates struct {
	begun     atomic.Uint64 // number of the latest update
	announced atomic.Uint64 // number of the update that was announced last
	meta      uint64        // number of the latest announced UpdateMeta, which only a later one replaces; guarded by the lock of the engine
}

// metaUpdate is a change of this node's metadata.
type metaUpdate struct {
	number uint64 // higher for an update that has begun later
	meta   []byte
	// confirm is called immediately before the announcement, under the lock of
	// the engine. If it returns false, nothing is announced.
	confirm func() bool
	byJoin  bool // set by Join: do not wait, and do not fail after Leave
	byMeta  bool // set by UpdateMeta, which must not read LocalNode().Meta: see LocalNode
}

// update announces metadata. If u.confirm returns false, it announces nothing,
// and skipped is true.
func (m *Memberlist) update(ctx context.Context, u metaUpdate) (skipped bool, err error) {
	current := m.self()
	self := swim.Identity{Name: current.Name, Addr: current.Addr, Mapped: current.Mapped, Meta: u.meta, Versions: current.Versions}
	if err := m.checkAliveSize(&self); err != nil {
		return false, fmt.Errorf("update: %w", err)
	}
	if err := m.admission.notifyAlive(ctx, newNode(&self, StateAlive)); err != nil {
		return false, fmt.Errorf("update: %w", err)
	}
	left := false
	err = m.announce(ctx, nil, func(c *swim.Machine, now time.Time, sent chan struct{}) bool {
		left = c.HasLeft() && !u.byJoin
		if left {
			return false
		}
		skipped = !u.confirm()
		if skipped {
			return false
		}
		m.meta.updates.announced.Store(u.number)
		return u.apply(c, now, sent) && !u.byJoin
	})
	if left {
		err = ErrLeft
	}
	if err != nil {
		return false, fmt.Errorf("update: %w", ifTimeout(err, wordsUpdateTimeout))
	}
	return skipped, nil
}

// apply changes the metadata, and announces it unless this node has left. wait
// is true if the announcement has to be sent to other members.
func (u *metaUpdate) apply(c *swim.Machine, now time.Time, sent chan struct{}) (wait bool) {
	node, _ := c.Self().CallerCache.(*Node) // the present result of LocalNode
	if c.HasLeft() {
		c.SetMeta(u.meta) // announced when the node joins again
	} else {
		wait = c.Update(now, u.meta, sent)
	}
	if !u.byMeta && node != nil && bytes.Equal(node.Meta, u.meta) {
		self := c.Self()
		self.CallerCache = node // LocalNode continues to return it
	}
	return wait
}

// announceAssignedMeta announces metadata that was assigned to
// LocalNode().Meta. Join calls it.
func (m *Memberlist) announceAssignedMeta(ctx context.Context) {
	meta, changed := m.keepAssignedMeta()
	if !changed {
		return
	}
	number := m.meta.updates.begun.Add(1)
	_, err := m.update(ctx, metaUpdate{
		number: number, meta: meta, byJoin: true,
		confirm: func() bool { return m.meta.updates.announced.Load() < number },
	})
	if err != nil {
		m.log.Error("the metadata assigned to LocalNode().Meta is not announced", logging.Error(err))
	}
}

// keepAssignedMeta returns the metadata that was assigned to LocalNode().Meta
// last, and stores it for nodeMeta. changed reports whether it must be
// announced.
func (m *Memberlist) keepAssignedMeta() (meta []byte, changed bool) {
	kept := &m.meta.assigned
	if m.meta.fixed.Load() != nil { // nodeMeta then ignores m.meta.assigned
		kept = &m.meta.fixed
	}
	if assigned, _ := m.assignedMeta(); assigned != nil {
		kept.Store(&assigned)
	}
	if p := kept.Load(); p != nil {
		meta = *p
	}
	return meta, meta != nil && !bytes.Equal(meta, m.self().Meta)
}

// nodeMeta returns the metadata to announce. It is the first of these that is
// set:
//
//   - the metadata of UpdateMeta or Config.Meta
//   - the result of Delegate.NodeMeta, unless it is empty
//   - metadata that was assigned to LocalNode().Meta
func (m *Memberlist) nodeMeta() (meta []byte, err error) {
	if set := m.meta.fixed.Load(); set != nil {
		return *set, nil
	}
	if d := m.app(); d != nil {
		if !m.calls.Do(func() { meta = bytes.Clone(d.NodeMeta(MetaMaxSize)) }) {
			return nil, ErrShutdown
		}
	}
	if len(meta) > MetaMaxSize {
		return nil, fmt.Errorf("%w: %d bytes exceed %d", ErrMetaTooLarge, len(meta), MetaMaxSize)
	}
	if len(meta) > 0 {
		m.meta.assigned.Store(nil) // replaced by the result of NodeMeta
	} else if assigned := m.meta.assigned.Load(); assigned != nil {
		return *assigned, nil
	}
	return meta, nil
}

// checkAliveSize returns an error if the alive message of this node does not
// fit into a packet.
func (m *Memberlist) checkAliveSize(self *swim.Identity) error {
	alive := wire.Alive{ // with the largest Incarnation and Port, because small numbers have a shorter encoding
		Incarnation: math.MaxUint32, Node: self.Name, Addr: self.AppendIP(nil), Port: math.MaxUint16,
		Meta: self.Meta, Vsn: m.conf.BuildVsnArray(), Zone: m.conf.Zone,
	}
	size, room := len(alive.Append(nil)), m.packets.MaxBroadcast()
	if size <= room {
		return nil
	}
	sizes := fmt.Sprintf("the alive message has %d bytes, a packet has space for %d (UDPBufferSize is %d)", size, room, m.conf.UDPBufferSize)
	switch excess := size - room; {
	case len(self.Meta) >= excess && len(self.Meta) >= len(self.Name):
		return fmt.Errorf("%w: %s", ErrMetaTooLarge, sizes)
	case len(self.Name) > excess:
		return aliveSizeError(fmt.Sprintf("Name is too long: it has %d bytes; %s", len(self.Name), sizes))
	}
	return aliveSizeError("UDPBufferSize is too small: " + sizes)
}

// aliveSizeError is an ErrMetaTooLarge whose text names another cause than the
// metadata.
type aliveSizeError string

func (e aliveSizeError) Error() string { return string(e) }
func (aliveSizeError) Unwrap() error   { return ErrMetaTooLarge }

// assignedMeta returns a copy of the metadata that the application has assigned
// to a result of LocalNode. ok is false if there is none, or if it is already
// announced. Only Join and UpdateNode may call assignedMeta, see LocalNode.
func (m *Memberlist) assignedMeta() (meta []byte, ok bool) {
	var announced []byte
	m.engine.View(func(c *swim.Machine) {
		self := c.Self()
		announced = self.Meta
		meta = m.meta.returned.Assigned()
		if current, ok := self.CallerCache.(*Node); ok && !bytes.Equal(current.Meta, announced) {
			meta = append([]byte{}, current.Meta...) // assigned to the present result
		}
	})
	return meta, meta != nil && !bytes.Equal(meta, announced)
}

// announce calls change, which changes this node, and waits until the resulting
// events are delivered. If change returns true, announce then waits until sent
// is closed, because the change has been sent to enough members, or until acked
// is closed. acked may be nil.
func (m *Memberlist) announce(ctx context.Context, acked <-chan struct{}, change func(c *swim.Machine, now time.Time, sent chan struct{}) (wait bool)) error {
	sent, wait := make(chan struct{}), false
	if !m.engine.Step(func(c *swim.Machine, now time.Time) { wait = change(c, now, sent) }) {
		return ErrShutdown
	}
	m.flushEvents(ctx)
	if !wait {
		return nil
	}
	return m.awaitSpread(ctx, sent, acked)
}

// awaitSpread waits until a change of this node has been sent to enough
// members, which closes the channel sent, or until enough members have
// acknowledged it, which closes the channel acked.
func (m *Memberlist) awaitSpread(ctx context.Context, sent, acked <-chan struct{}) error {
	select {
	case <-sent:
	case <-acked:
	case <-m.calls.Closed():
	case <-ctx.Done():
	}
	select { // if several channels are closed, acked takes precedence
	case <-acked:
		return nil
	default:
	}
	if m.isShutdown() { // Shutdown closes sent even if the broadcast is not complete
		return ErrShutdown
	}
	if acked != nil {
		// The caller is Leave. Wait for the queued packets even if ctx is done,
		// because the program usually calls Shutdown next, which discards them.
		limit, cancel := context.WithTimeout(context.Background(), shutdownTimeout)
		defer cancel()
		m.packets.Flush(acked, limit.Done())
	}
	select {
	case <-sent:
		return nil
	default:
		return fmt.Errorf("the broadcast is not complete: %w", ctx.Err())
	}
}
