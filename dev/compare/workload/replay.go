package workload

// This file has the kinds that a late copy of a broadcast would harm. They have no
// state, and count such harm in Figures.Stale and Figures.Replayed.

import (
	"bytes"
	"slices"
	"sync"
	"time"
)

// These kinds rely on broadcasts that arrive soon or never.
var (
	Unversioned = Kind{"unversioned", NoRequeue | LacksState, unversioned}
	ShortMemory = Kind{"short-memory", LacksState, shortMemory}
	Commands    = Kind{"commands", LacksState, commands}
)

// onlyBroadcasts is what these kinds share. It removes the state, and marks the writes
// that are in the queue while the member is alone.
func onlyBroadcasts(m *member) {
	stateOnFirst(0)(m)
	var queued sync.Map // the messages, by their addresses
	m.enqueue = func(msg []byte) {
		queued.Store(&msg, msg)
		m.queue.Add(msg, func() { queued.Delete(&msg) })
	}
	go m.repeat(spreadTime/10, func() {
		for _, msg := range queued.Range {
			if m.isAlone() {
				m.cluster.update(msg.([]byte), func(w *write) { w.stranded = true })
			}
		}
	})
}

// unversioned has one value, which each message overwrites. It tolerates that writes
// at about the same time arrive in any order.
func unversioned(m *member) {
	onlyBroadcasts(m)
	var mu sync.Mutex
	var current time.Time // when the value was written
	overwrite := func(msg []byte) {
		mu.Lock()
		defer mu.Unlock()
		written := m.cluster.writtenAt(msg)
		if current.Sub(written) > spreadTime/2 {
			m.cluster.update(msg, func(w *write) { w.harms++ })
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
	onlyBroadcasts(m)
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
			m.cluster.update(msg, func(w *write) { w.harms++ })
		}
		m.publish(bytes.Clone(msg))
	}
}

// commands runs each new message. One from before the start of the process, such as
// "restart", is not meant for it.
func commands(m *member) {
	onlyBroadcasts(m)
	started := time.Now()
	m.onNews = func(msg []byte) {
		if started.Sub(m.cluster.writtenAt(msg)) > spreadTime/2 {
			m.cluster.update(msg, func(w *write) { w.harms++ })
		}
		m.enqueue(msg)
	}
}

// isAlone reports whether the member has joined, and lists no other member now.
func (m *member) isAlone() bool {
	return slices.Contains(m.cluster.serving(), m) && m.node.NumMembers() == 1
}

// update changes the record of a write.
func (c *cluster) update(msg []byte, change func(*write)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	change(c.writes[numberOf(msg)])
}

// writtenAt returns the time of a write.
func (c *cluster) writtenAt(msg []byte) time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.writes[numberOf(msg)].at
}
