package manualtest

// This file plays the row of docs/migration.md about deletes in NotifyLeave.

import (
	"encoding/json"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/testutil/nodetest"
	"github.com/memberlist/memberlist/internal/testutil/testbed"
)

// A presence is a member's entry. The higher version wins.
type presence struct {
	Version int64
	Deleted bool
}

// A roster has an entry for each member, and deletes that of a member that has
// failed or left. Broadcasts and push/pulls spread the entries.
type roster struct {
	self      string
	reasserts bool        // the guide's fix
	isLeaving atomic.Bool // set before the call of Leave
	queue     memberlist.TransmitLimitedQueue

	mu      sync.Mutex
	entries map[string]presence
}

func (r *roster) merge(owner string, p presence) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if p.Version <= r.entries[owner].Version {
		return
	}
	if r.reasserts && owner == r.self && p.Deleted && !r.isLeaving.Load() {
		p = presence{Version: p.Version + 1}
	}
	r.entries[owner] = p
	message, _ := json.Marshal(map[string]presence{owner: p}) // it cannot fail
	r.queue.QueueBroadcast(rosterChange(message))
}

// A rosterChange is a broadcast with one entry, in the format of the state.
type rosterChange []byte

func (c rosterChange) Message() []byte                     { return c }
func (rosterChange) Invalidates(memberlist.Broadcast) bool { return false }
func (rosterChange) Finished()                             {}

func (r *roster) NodeMeta(int) []byte  { return nil }
func (r *roster) NotifyMsg(msg []byte) { r.MergeRemoteState(msg, false) }

func (r *roster) GetBroadcasts(overhead, limit int) [][]byte {
	return r.queue.GetBroadcasts(overhead, limit)
}

func (r *roster) LocalState(bool) []byte {
	r.mu.Lock()
	defer r.mu.Unlock()
	state, _ := json.Marshal(r.entries) // it cannot fail
	return state
}

func (r *roster) MergeRemoteState(state []byte, _ bool) {
	for owner, p := range decodeRoster(state) {
		r.merge(owner, p)
	}
}

func decodeRoster(state []byte) (entries map[string]presence) {
	_ = json.Unmarshal(state, &entries) // a roster has encoded it
	return entries
}

// startRosters starts the members a, b and c, and lets their entries spread.
func startRosters(t *testing.T, reasserts bool) (*testbed.Bed, map[string]*roster) {
	bed, rosters := testbed.New(t), map[string]*roster{}
	for _, name := range names {
		r := &roster{self: name, reasserts: reasserts, entries: map[string]presence{name: {Version: 1}}}
		r.queue.NumNodes, r.queue.RetransmitMult = func() int { return len(names) }, 4
		conf := bed.LANConfig(name)
		conf.Delegate, rosters[name] = r, r
		conf.Events = &nodetest.App{Leave: func(n *memberlist.Node) { r.merge(n.Name, presence{time.Now().UnixNano(), true}) }}
		bed.Join(bed.Create(conf), "a")
	}
	time.Sleep(time.Minute)
	return bed, rosters
}

func TestReturningMemberDeletesHealthyEntries(t *testing.T) {
	for _, reasserts := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			bed, rosters := startRosters(t, reasserts)
			bed.Partition([]string{"c"})
			time.Sleep(2 * time.Minute)
			bed.Heal()
			time.Sleep(5 * time.Minute)
			if b := decodeRoster(rosters["a"].LocalState(false))["b"]; b.Deleted == reasserts {
				t.Errorf("with the fix: %v; a has %+v for b, which was never cut off", reasserts, b)
			}
		})
	}
}

func TestEntryOfLeavingMemberStaysDeleted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		bed, rosters := startRosters(t, true)
		rosters["c"].isLeaving.Store(true)
		check(t, bed.Nodes["c"].Leave(time.Second))
		time.Sleep(5 * time.Second) // the program drains its requests
		bed.Stop("c")
		time.Sleep(5 * time.Minute)
		for _, name := range []string{"a", "b"} {
			if c := decodeRoster(rosters[name].LocalState(false))["c"]; !c.Deleted {
				t.Errorf("%s has %+v for c, which has left", name, c)
			}
		}
	})
}
