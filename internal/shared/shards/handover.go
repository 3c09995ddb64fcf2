package shards

import (
	"maps"
	"slices"
)

// handover is what a new owner and a previous one remember about each other: the
// shards that the previous one shall end, and the Ref of the Ask that says so.
type handover struct {
	shards Set
	ref    uint64
}

// sortedNames returns the keys of a map, sorted, so that runs are repeatable.
func sortedNames[T any](m map[string]T) []string {
	if len(m) == 0 {
		return nil
	}
	return slices.Sorted(maps.Keys(m))
}

// grant records that a round has permitted claims. runs are the shards that run on
// each participant. Nobody else can start a granted shard, because the claim stays.
func (m *Machine) grant(granted Set, runs map[string]Set) {
	m.granted = m.granted.union(granted)
	epoch := m.clock.next(m.now)
	if len(m.awaited) == 0 {
		m.told = m.clock.offset
	}
	for shard := range granted.All {
		m.epochs[shard] = epoch
	}
	ref := m.newRef()
	for name, theirs := range runs {
		if shards := theirs.intersect(granted); !shards.Empty() {
			m.awaited[name] = handover{m.awaited[name].shards.union(shards), ref}
			m.takeTimer = backoff{}
		}
	}
}

// pursueHandovers starts the granted shards that run nowhere, and asks for the
// end of the others.
func (m *Machine) pursueHandovers() {
	free := m.granted
	for name, h := range m.awaited {
		if h.shards = h.shards.intersect(m.granted); h.shards.Empty() {
			delete(m.awaited, name)
		} else {
			m.awaited[name], free = h, free.minus(h.shards)
		}
	}
	m.start(free)
	if len(m.awaited) > 0 && m.takeTimer.fire(m.now, m.opts.ProbeInterval) {
		for _, name := range sortedNames(m.awaited) {
			h := m.awaited[name]
			m.send(name, Message{Kind: Ask, Ref: h.ref, Shards: h.shards, Insists: m.takeTimer.insists(m.opts.ProbeInterval)})
		}
	}
}

// noteEnded records which awaited shards no longer run on the sender of a report.
// If the sender has declared this member dead since the grant, it may have started
// them again. So their epochs rise to the time of the report, but no further: a
// late report must not put this member above an owner that has started since.
func (m *Machine) noteEnded(report *Message) {
	if h, ok := m.awaited[report.From]; ok && report.Ref == h.ref {
		ended := h.shards.minus(report.Shards)
		if m.hasJumped(m.told) { // a new round tells the participants of it
			m.granted = m.granted.minus(ended)
		}
		reported := min(report.Clock, m.clock.read(m.now)) // see MaxEpoch
		for shard := range ended.All {
			m.epochs[shard] = max(m.epochs[shard], reported)
		}
		m.awaited[report.From] = handover{h.shards.intersect(report.Shards), h.ref}
	}
}

// revokeAwaited sends shards back to a round if the member that runs them is no
// longer in the view: it may have failed, or be cut off.
func (m *Machine) revokeAwaited(before view) {
	for name, h := range m.awaited {
		if !m.view.lists(name, before.find(name).Process) {
			m.granted = m.granted.minus(h.shards)
			delete(m.awaited, name)
		}
	}
}

// receiveAsk reports, and ends the shards that the sender takes over.
func (m *Machine) receiveAsk(msg *Message) {
	if taken := msg.Shards.intersect(m.runs); !taken.Empty() && msg.Count == m.opts.Count {
		m.takers[msg.From] = handover{taken, msg.Ref}
		m.end(taken, Moved)
	}
	report := m.report(msg.Ref)
	report.Insists = msg.Insists
	m.send(msg.From, report)
}

// tellTakers reports to the participants that wait for shards which have ended.
func (m *Machine) tellTakers() {
	for _, name := range sortedNames(m.takers) {
		h := m.takers[name]
		rest := h.shards.intersect(m.runs)
		if !slices.Equal(rest, h.shards) {
			m.send(name, m.report(h.ref))
		}
		if m.takers[name] = (handover{rest, h.ref}); rest.Empty() {
			delete(m.takers, name)
		}
	}
}

// sendNotices tells the owners of shards that these still run here. An owner that
// runs them as well, after a partition, would never ask.
func (m *Machine) sendNotices() {
	notices := make(map[string]Message)
	for shard := range m.runs.minus(m.own).minus(m.ending).All {
		owner := m.assignment.Owner(shard)
		msg := notices[owner]
		msg.Kind, msg.Ref, msg.Insists = Notice, max(msg.Ref, m.epochs[shard]), true
		msg.Shards.add(shard)
		notices[owner] = msg
	}
	for _, owner := range sortedNames(notices) {
		m.send(owner, notices[owner])
	}
}

// receiveNotice resolves shards that run both here and on the sender. If the
// epoch here is higher, the sender ends the shard. Otherwise a database may refuse
// this member, so it ends the shard, and claims it anew.
func (m *Machine) receiveNotice(msg *Message) {
	if msg.Count != m.opts.Count {
		return
	}
	var lower, higher Set
	for shard := range msg.Shards.intersect(m.runs).intersect(m.own).minus(m.ending).All {
		if m.epochs[shard] <= msg.Ref {
			lower.add(shard)
		} else {
			higher.add(shard)
		}
	}
	m.end(lower, Superseded)
	if !higher.Empty() {
		m.send(msg.From, Message{Kind: Ask, Shards: higher, Insists: true})
	}
}
