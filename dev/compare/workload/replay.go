package workload

// This file has the kinds that a late copy of a broadcast would harm. They have no
// state, and count such harm in Figures.Stale.

import (
	"bytes"
	"sync"
	"time"
)

// These kinds rely on broadcasts that arrive soon or never.
var (
	Unversioned = Kind{"unversioned", NoRequeue | LacksState, unversioned}
	ShortMemory = Kind{"short-memory", LacksState, shortMemory}
	Commands    = Kind{"commands", LacksState, commands}
)

// unversioned has one value, which each message overwrites. It tolerates that writes
// at about the same time arrive in any order.
func unversioned(m *member) {
	stateOnFirst(0)(m)
	var mu sync.Mutex
	var current time.Time // when the value was written
	overwrite := func(msg []byte) {
		mu.Lock()
		defer mu.Unlock()
		written := m.cluster.writtenAt(msg)
		if current.Sub(written) > spreadTime/2 {
			m.cluster.stale.Add(1)
		}
		current = written
	}
	m.publish = func(msg []byte) {
		overwrite(msg)
		m.enqueue(msg)
	}
	m.notify = func(msg []byte) {
		overwrite(msg)
		m.learn(numberOf(msg), false)
	}
}

// shortMemory handles each event that it has not seen in the last two seconds, and
// passes it on.
func shortMemory(m *member) {
	const memory = 2 * time.Second
	stateOnFirst(0)(m)
	var seen sync.Map // the time, by number
	m.publish = func(msg []byte) {
		seen.Store(numberOf(msg), time.Now())
		m.enqueue(msg)
	}
	m.notify = func(msg []byte) {
		if at, ok := seen.Load(numberOf(msg)); ok && time.Since(at.(time.Time)) < memory {
			return
		}
		if !m.learn(numberOf(msg), false) {
			m.cluster.stale.Add(1)
		}
		m.publish(bytes.Clone(msg))
	}
}

// commands runs each new message. One from before the start of the process, such as
// "restart", is not meant for it.
func commands(m *member) {
	stateOnFirst(0)(m)
	started := time.Now()
	m.onNews = func(msg []byte) {
		if started.Sub(m.cluster.writtenAt(msg)) > spreadTime/2 {
			m.cluster.stale.Add(1)
		}
		m.enqueue(msg)
	}
}

// writtenAt returns the time of a write.
func (c *cluster) writtenAt(msg []byte) time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.writes[numberOf(msg)].at
}
