package succession

// This file answers the requests of other members.

// Asked takes in a request, and returns the beginning of the answer. The caller
// completes it, in this order:
//
//   - If there is a Fetch, it carries that out, and sets Fetches unless all has arrived.
//   - If Drains is set, it sets Writes unless the shards of this member have ended.
//   - It sets Report.
func (m *Machine) Asked(from string, r Request) (Answer, *Fetch) {
	caller := m.find(from)
	switch {
	case caller == nil:
	case r.Process != caller.Process: // a late close must not count for the member's next process
	case r.IsOfClose():
		return Answer{Drains: m.drains}, m.hearOfClose(*caller, r)
	case m.phase < closing && (caller.IsOpen || m.state.IsLive): // a program that has dropped the shards makes nobody wait
		m.state.Hear(caller.Identity, r.Report)
	}
	return Answer{}, nil
}

// hearOfClose returns the fetch that this member needs of one that closes, or nil.
func (m *Machine) hearOfClose(closer Member, r Request) *Fetch {
	if !m.drains && m.phase < closing {
		r.Report = m.state.HearOfClose(closer.Identity, r.Report, r.Next)
	}
	if m.state.Wants(closer.Identity, r.Report) || m.drains && m.state.Self.Dir != 0 && m.lacksLastWrites(closer, r.Report) {
		return new(m.newFetch(toAnswer, closer, r.Report, Never))
	}
	m.noteFinal(closer.Process)
	return nil
}

// noteFinal records that this member has the last writes of a closing process, and
// forgets the processes that are gone.
func (m *Machine) noteFinal(process uint64) {
	final := map[uint64]bool{process: true}
	for _, o := range m.members {
		if m.final[o.Process] {
			final[o.Process] = true
		}
	}
	m.final = final
}
