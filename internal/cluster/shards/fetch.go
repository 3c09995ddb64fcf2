package shards

// A shard is vacant if it runs nowhere. If its owner has failed, any member may
// have the only copy of a change that it has confirmed. So a member that has
// lost a participant fetches the changes of all members before it next starts a
// vacant shard. The round waits for the fetch as for a further report.
//
// The fetch must begin after the last write of the failed member:
//
//   - With voters, that is certain when the round has all reports.
//   - Without voters, a member that is no longer listed counts as ended. So the
//     fetch begins with the round, and takes no time if no change is missing.
//
// A shard that still runs elsewhere needs no fetch, because its owner has all
// changes, and transfers them. With voters, a fetch replaces a transfer that has
// stalled.

// fetchState says whether this member has the changes of failed participants.
type fetchState uint8

const (
	fetchNeeded   fetchState = iota // it may lack some
	fetchPartial                    // it has asked for them, but participants have joined since
	fetchRunning                    // it has asked the caller for them, in the current view
	fetchDone                       // it has those of all members in the current view
	fetchNeedless                   // a round has confirmed that view, and no participant has failed since
)

// fetch is the state of the fetches of a member.
type fetch struct {
	state fetchState
	ref   uint64 // of the latest one
}

// noteView is called when the participants have changed. A new one may have
// changes that an unconfirmed fetch has missed. Only a lost one makes the answers
// so far worthless, so a scale-up does not hold a failover up.
func (f *fetch) noteView(hasLostOne bool) {
	switch {
	case hasLostOne:
		f.state = fetchNeeded
	case f.state == fetchRunning || f.state == fetchDone:
		f.state = fetchPartial
	}
}

// lacksConfirmed reports whether this member may lack writes that the voters have
// confirmed to the sender of a report.
func (m *Machine) lacksConfirmed(report *Message) bool { return report.Stale && m.lease.hasVoters() }

// beginFetch begins a fetch if one is needed.
func (m *Machine) beginFetch() {
	if state := m.fetch.state; state == fetchNeeded || state == fetchPartial {
		m.fetch = fetch{fetchRunning, m.newRef()}
		m.out.Fetch, m.out.ExtendsFetch = m.fetch.ref, state == fetchPartial
	}
}

// hasFetched reports whether a round with all reports may grant vacant shards.
// Otherwise it begins the fetch.
func (m *Machine) hasFetched() bool {
	m.beginFetch()
	if m.fetch.state == fetchDone {
		m.fetch.state = fetchNeedless
	}
	return m.fetch.state == fetchNeedless
}

// Fetched records the end of the fetch with a number, also if it has stalled.
func (m *Machine) Fetched(t Time, ref uint64) *Output {
	m.begin(t)
	if m.fetch == (fetch{fetchRunning, ref}) {
		m.fetch.state = fetchDone
	}
	return m.finish()
}

// IsFetching reports whether shards wait for a fetch.
func (m *Machine) IsFetching() bool { return m.round != nil && m.fetch.state == fetchRunning }
