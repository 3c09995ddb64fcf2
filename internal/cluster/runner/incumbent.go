package runner

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/shards"
)

// Without voters, a member that was cut off returns with copies of its shards,
// and admits requests until it learns that these are lost. It would answer from
// stale state, and overwrite what the others have stored meanwhile. So:
//
//	After a member has returned, requests stay with a shard's previous owner,
//	the incumbent, until that gives the shard up.
//
// If the incumbent's copy is the one that stays, the other has ended by then.

// mergeIntervals is the number of probe intervals within which two copies of a
// shard are resolved, even if the members' views do not agree.
const mergeIntervals = 3 * shards.SettleIntervals

// incumbents has the previous owners of the shards that were reassigned after a
// member's return. It is safe for concurrent use. The zero value is empty.
type incumbents struct {
	mu      sync.Mutex
	until   time.Time // of the latest return's mergeIntervals
	count   int       // of the assignment's shards; this member may have another
	byShard map[int]incumbent
}

type incumbent struct {
	member string
	until  time.Time
}

// noteReturn makes the reassignments count that happen within d.
func (in *incumbents) noteReturn(d time.Duration) {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.until = time.Now().Add(d)
	if in.byShard == nil {
		in.byShard = make(map[int]incumbent)
	}
}

// reassign records a change of the owners. v is the new view. Members return one
// by one, so the first of several previous owners stays the incumbent.
func (in *incumbents) reassign(before, after *shards.Assignment, v *View) {
	in.mu.Lock()
	defer in.mu.Unlock()
	now := time.Now()
	in.count = len(after.Owners)
	if !now.Before(in.until) || len(before.Owners) != in.count {
		clear(in.byShard)
		return
	}
	for shard := range after.Owners {
		first := in.byShard[shard]
		if !now.Before(first.until) {
			first = incumbent{before.Owner(shard), in.until}
		}
		if first.member == after.Owner(shard) || v.find(first.member) == nil {
			delete(in.byShard, shard)
		} else {
			in.byShard[shard] = first
		}
	}
}

// of returns the incumbent of a key's shard, or "".
func (in *incumbents) of(key string) string {
	in.mu.Lock()
	defer in.mu.Unlock()
	if first, ok := in.byShard[shards.Index(key, in.count)]; ok && time.Now().Before(first.until) {
		return first.member
	}
	return ""
}

// release records that a member has given up all shards but some.
func (in *incumbents) release(member string, kept shards.Set) {
	in.mu.Lock()
	defer in.mu.Unlock()
	maps.DeleteFunc(in.byShard, func(shard int, i incumbent) bool { return i.member == member && !kept.Has(shard) })
}

// hasReturned reports whether a view has gained a process that may already run
// the shards with a name. A new process is usually listed before it can. While
// self starts, all members are new to it. A retired member becomes no owner, and
// a restarted one appears as such until its new announcement arrives.
func hasReturned(before, after *View, name, self string) bool {
	if m := after.find(self); before == nil || m == nil || m.Starting {
		return false
	}
	return slices.ContainsFunc(after.Members, func(m Member) bool {
		old := before.find(m.Name)
		return m.Offers[name].Runs && !m.Starting && !m.Retired && (old == nil || old.Process != m.Process)
	})
}
