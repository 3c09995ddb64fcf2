package replica

// This file carries the holds across a restart. The directory is not stored, so
// after a stop of all members, only the records know who has not returned.

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/entries"
	"github.com/memberlist/memberlist/internal/cluster/format"
	"github.com/memberlist/memberlist/internal/cluster/peers"
)

// retentionToSave returns what the next process must know. It leaves out
// listed members without a data directory: after a stop of the whole cluster,
// they would block eviction, and never return.
func (m *Member) retentionToSave() format.Retention {
	var holders []format.Holder
	for _, p := range m.roster.Sharing {
		if h, isBehind := m.holds[p.Name]; p.Stores && isBehind {
			holders = append(holders, format.Holder{Name: p.Name, Since: h.Since})
		} else if p.Stores {
			holders = append(holders, format.Holder{Name: p.Name, Since: never})
		}
	}
	for name, h := range m.holds {
		if h.Until == peers.WhileAbsent {
			holders = append(holders, format.Holder{Name: name, Since: h.Since, IsAbsent: true})
		}
	}
	slices.SortFunc(holders, func(a, b format.Holder) int { return strings.Compare(a.Name, b.Name) })
	return format.Retention{Horizon: m.eviction.horizon, Holders: holders}
}

// restoreRetention is the reverse of retentionToSave. running is the running
// time of the latest record.
func (m *Member) restoreRetention(r *format.Retention, running time.Duration) {
	shift := m.now - running
	if r.Horizon != never {
		m.eviction.horizon = r.Horizon + shift
	}
	m.recalled = make(map[string]format.Holder)
	for _, h := range r.Holders {
		h.Since = min(h.Since, running) + shift
		m.recalled[h.Name] = h
		m.updateHold(h.Name)
	}
}

// checkRecalled ends the hold for a member that was listed before the restart,
// and still is. If it got time to catch up, each step of a rolling deploy would
// renew the holds of the steps before.
func (m *Member) checkRecalled(name string) {
	if h, ok := m.recalled[name]; ok && !h.IsAbsent && m.isAnnounced(name) {
		delete(m.recalled, name)
		delete(m.holds, name)
	}
}

// enterRecalled adds the members to the directory that only the records know.
// Any other entry replaces such a tombstone.
func (m *Member) enterRecalled() {
	recalled := m.recalled
	m.recalled = nil
	for _, name := range slices.Sorted(maps.Keys(recalled)) {
		if m.directory.Find(name) == nil && !m.isAnnounced(name) {
			written := min(recalled[name].Since+GoneTimeout, m.now) // see fateInDirectories
			lowest := entries.Entry{Key: name, Writer: name, Version: 1}
			m.set(m.directory.Space, lowest.Tombstone(written, peers.Dismissed.Mark(m.TombstoneTTL)))
		}
		m.updateHold(name)
	}
}

// forgetRecalled is called if the records are outdated. The cluster may have
// stopped waiting for their members long ago.
func (m *Member) forgetRecalled() {
	for name := range m.recalled {
		delete(m.recalled, name)
		delete(m.holds, name)
		m.updateHold(name)
	}
}
