package shards

import "slices"

// After a partition without voters, a shard can run on two members. Notices end
// that, and leave the owner with the highest epoch.

// sendNotices tells the owners of shards that these still run here. An owner
// that runs them as well, after a partition, would never ask. Each notice is
// about one epoch, so that the owner can tell exactly whose is higher.
func (m *Machine) sendNotices() {
	var notices []Envelope
	for shard := range m.runs.minus(m.own).minus(m.ending).All {
		owner, epoch := m.assignment.Owner(shard), m.epochs[shard]
		i := slices.IndexFunc(notices, func(e Envelope) bool { return e.To == owner && e.Message.Ref == epoch })
		if i < 0 {
			i = len(notices)
			notices = append(notices, Envelope{owner, Message{Kind: Notice, Ref: epoch, AlsoByStream: true}})
		}
		notices[i].Message.Shards.add(shard)
	}
	for _, e := range notices {
		m.send(e.To, e.Message)
	}
}

// receiveNotice resolves shards that run both here and on the sender. If the
// epoch here is higher, the sender ends the shard. Otherwise a database may
// refuse this member, so it ends the shard, and bids for it anew.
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
		m.send(msg.From, Message{Kind: Ask, Shards: higher, AlsoByStream: true})
	}
}
