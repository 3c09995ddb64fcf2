package shards

// After a partition without voters, a shard can run on two members. Notices end
// that, and leave the owner with the highest epoch.

// sendNotices tells the owners of shards that these still run here. An owner that
// runs them as well, after a partition, would never ask.
func (m *Machine) sendNotices() {
	notices := make(map[string]Message)
	for shard := range m.runs.minus(m.own).minus(m.ending).All {
		owner := m.assignment.Owner(shard)
		msg := notices[owner]
		msg.Kind, msg.Ref, msg.AlsoByStream = Notice, max(msg.Ref, m.epochs[shard]), true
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
		m.send(msg.From, Message{Kind: Ask, Shards: higher, AlsoByStream: true})
	}
}
