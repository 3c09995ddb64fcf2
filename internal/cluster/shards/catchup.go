package shards

import "slices"

// A voter that starts without its data catches up before its memory is intact
// (memory.go):
//
//	Blank ── a voter knows of earlier state ──→ Behind
//	  │                                           │
//	  └─────── a fetch is complete ──→ Intact ←───┘
//
// The fetch begins when most voters have started. If all that it has heard are
// Blank, they are the founders. Being Behind keeps a voter from founding the
// shards anew when the member with the earlier state is gone.

// Recall is what a voter announces about its memory.
type Recall struct {
	Memory Memory
	// Founders are the processes of the voters with which it has founded the
	// shards. The slice is never modified.
	Founders []uint64
}

// catchUpState says how far a voter is with its catch-up.
type catchUpState uint8

const (
	catchUpIdle     catchUpState = iota // it is no voter, has not started, or is Intact
	catchUpWaiting                      // for a majority of the voters to start
	catchUpFetching                     // it has asked the caller for a fetch
)

// catchUp is the memory of this member as a voter.
type catchUp struct {
	Recall
	state catchUpState
}

// StartVoting is called once on a voter, after Start. isIntact says that its
// data directory has all that its previous processes have confirmed.
func (m *Machine) StartVoting(t Time, isIntact bool) *Output {
	m.begin(t)
	if isIntact {
		m.setRecall(Recall{Memory: Intact})
	} else {
		m.catchUp.state = catchUpWaiting
		m.pursueCatchUp()
	}
	return m.finish()
}

// pursueCatchUp is called when the members may have changed.
func (m *Machine) pursueCatchUp() {
	c := &m.catchUp
	if c.state == catchUpIdle {
		return
	}
	if c.Memory == Blank && m.members.hasHistory(m.opts.Voters, m.opts.Process) {
		m.setRecall(Recall{Memory: Behind})
	}
	if c.state == catchUpWaiting && Present(m.opts.Voters, m.members).HaveMajority() {
		c.state, m.out.CatchUp = catchUpFetching, true
	}
}

// CaughtUp records what the fetch of Output.CatchUp has heard.
func (m *Machine) CaughtUp(t Time, heard Testimonies) *Output {
	m.begin(t)
	m.catchUp.state = catchUpIdle
	m.setRecall(Recall{Intact, heard.founders()})
	return m.finish()
}

func (m *Machine) setRecall(r Recall) { m.catchUp.Recall, m.out.HasNewRecall = r, true }

// Recall returns what this member must announce if it is a voter.
func (m *Machine) Recall() Recall { return m.catchUp.Recall }

// Present returns what a fetch would hear if all voters that have started
// answered. members are sorted by name. No voter is marked as removed.
func Present(voters []string, members []Member) Testimonies {
	v, all := view(members), make(Testimonies, len(voters))
	for i, name := range voters {
		all[i].Voter = name
		if p := v.find(name); p != nil && !p.Starting {
			all[i] = Testimony{Voter: name, Process: p.Process, IsHeard: true, Memory: v.memoryOf(voters, p)}
		}
	}
	return all
}

// memoryOf returns the memory of a voter. One with which another has founded the
// shards is intact, even before it knows that.
func (v view) memoryOf(voters []string, p *Member) Memory {
	if v.anyOf(voters, func(other *Member) bool { return slices.Contains(other.Founders, p.Process) }) {
		return Intact
	}
	return p.Memory
}

// hasHistory reports whether a voter knows of state from before some process.
func (v view) hasHistory(voters []string, process uint64) bool {
	return v.anyOf(voters, func(p *Member) bool { return p.Memory != Blank && !slices.Contains(p.Founders, process) })
}

// anyOf reports whether a condition holds for a listed member with one of some
// names.
func (v view) anyOf(names []string, holds func(*Member) bool) bool {
	return slices.ContainsFunc(names, func(name string) bool {
		p := v.find(name)
		return p != nil && holds(p)
	})
}
