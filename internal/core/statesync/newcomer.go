package statesync

// This file makes a newcomer's user messages wait for the state of its join. The
// application can then ignore those that the state already includes.
//
// A newcomer has merged no state of another member since it has started, left, or
// lost all other members.

import "sync"

// gate decides whether user messages wait.
type gate struct {
	hold func(bool) // engine.Inbox.Hold

	mu       sync.Mutex // held during hold
	isMember bool       // the node is no newcomer
	joins    int        // number of joins in progress; they close the gate of a newcomer
	arriving int        // number of states that are arriving, in joins that a newcomer has begun
}

// change calls f with the lock, and then opens or closes the gate.
func (g *gate) change(f func()) {
	g.mu.Lock()
	defer g.mu.Unlock()
	f()
	g.hold(g.arriving > 0 || g.joins > 0 && !g.isMember)
}

// count adds one to a field, until release is called.
func (g *gate) count(field *int) (release func()) {
	g.change(func() { *field++ })
	return func() { g.change(func() { *field-- }) }
}

func (g *gate) beginJoin() (end func())    { return g.count(&g.joins) }
func (g *gate) beginArrival() (end func()) { return g.count(&g.arriving) }

func (g *gate) setNewcomer(is bool) { g.change(func() { g.isMember = !is }) }

func (g *gate) isNewcomer() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return !g.isMember
}

// DelayMessages makes a newcomer's user messages wait until release is called.
// Each join does that by itself, but only after its lookup.
func (s *Syncer) DelayMessages() (release func()) { return s.gate.beginJoin() }

// Alone records that this node has left, or has lost all other members.
func (s *Syncer) Alone() {
	s.gate.setNewcomer(true)
	s.addTimeouts(-maxTimeouts, "") // no push/pull would end the problem
}
