package eviction

// This file carries the holds across a restart. The directory is not stored, so
// after a stop of all members, only the records know who has not returned.

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/entries"
	"github.com/memberlist/memberlist/internal/cluster/format"
)

// Save returns what the next process must know. storing are the listed or awaited
// members with a data directory. The other listed ones are left out: after a stop of
// the whole cluster, they would block eviction, and never return.
//
// An awaited member appears a second time as absent, and Restore takes that item.
func (t *Tracker) Save(storing []string) format.Retention {
	var holders []format.Holder
	for _, name := range storing {
		since := entries.Never
		if h, isBehind := t.holds[name]; isBehind {
			since = h.Since
		}
		holders = append(holders, format.Holder{Name: name, Since: since})
	}
	for name, h := range t.holds {
		if h.isAbsence() {
			holders = append(holders, format.Holder{Name: name, Since: h.Since, IsAbsent: true})
		}
	}
	slices.SortStableFunc(holders, compareNames)
	return format.Retention{Horizon: t.horizon, Holders: holders}
}

func compareNames(a, b format.Holder) int { return strings.Compare(a.Name, b.Name) }

// Restore is the reverse of Save. stopped is the end of the previous process on
// the clock of r, and stands for now. The caller must call Update for each
// holder.
func (t *Tracker) Restore(r *format.Retention, stopped, now time.Duration) {
	shift := now - stopped
	if r.Horizon != entries.Never {
		t.horizon = r.Horizon + shift
	}
	t.recalled = make(map[string]format.Holder)
	for _, h := range r.Holders {
		h.Since = min(h.Since, stopped) + shift
		t.recalled[h.Name] = h
	}
}

// Recalled returns since when a member of the previous process may lack
// deletions. Unless the directory knows better, it is Absent.
func (t *Tracker) Recalled(name string) (since time.Duration, ok bool) {
	h, ok := t.recalled[name]
	return h.Since, ok
}

// isInDoubt reports whether a member has a hold only because it was listed
// before the restart, and has not been seen since.
func (t *Tracker) isInDoubt(name string) bool {
	h, ok := t.recalled[name]
	return ok && !h.IsAbsent
}

// checkRecalled ends the hold for a member that was listed before the restart,
// and still is. If it got time to catch up, each step of a rolling deploy would
// renew the holds of the steps before.
func (t *Tracker) checkRecalled(name string, l Listing) {
	if t.isInDoubt(name) && l.Presence == Present {
		delete(t.recalled, name)
		delete(t.holds, name)
	}
}

// TakeRecalled returns the members of the previous process, sorted by name, and
// forgets where their holds came from. The caller enters them in the directory.
func (t *Tracker) TakeRecalled() []format.Holder {
	holders := slices.SortedFunc(maps.Values(t.recalled), compareNames)
	t.recalled = nil
	return holders
}

// ForgetRecalled is like TakeRecalled, but also ends their holds.
func (t *Tracker) ForgetRecalled() []format.Holder {
	for name := range t.recalled {
		delete(t.holds, name)
	}
	return t.TakeRecalled()
}
