package memberlist

// outboxDelegate has the hooks of an Outbox in the node's calls of its Delegate.
type outboxDelegate struct {
	Delegate
	sender *outboxSender
}

// wrap returns the Delegate that the node calls instead of d.
func (s *outboxSender) wrap(d Delegate) Delegate {
	if s == nil {
		return d
	}
	return &outboxDelegate{d, s}
}

// GetBroadcasts adds the Outbox's gossip.
func (d *outboxDelegate) GetBroadcasts(overhead, limit int) [][]byte {
	return d.sender.appendBroadcasts(d.Delegate.GetBroadcasts(overhead, limit), overhead, limit)
}

// MergeRemoteState keeps a new member from forwarding the state that it loads.
func (d *outboxDelegate) MergeRemoteState(state []byte, join bool) {
	if verdict, _ := d.sender.node.verdict(); verdict.Ready() || verdict.MergesNews {
		d.Delegate.MergeRemoteState(state, join)
		return
	}
	d.sender.load.mark.Do(func() { d.Delegate.MergeRemoteState(state, join) })
}
