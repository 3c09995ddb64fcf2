package manualtest

// This file plays the row of docs/migration.md about deletes in NotifyLeave.

import (
	"encoding/json"
	"sync"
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

// A roster has an entry for each member, and deletes that of a failed member.
// Push/pulls spread the entries.
type roster struct {
	self      string
	reasserts bool // the guide's fix

	mu      sync.Mutex
	entries map[string]presence
}

func (r *roster) merge(owner string, p presence) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if p.Version <= r.entries[owner].Version {
		return
	}
	if r.reasserts && owner == r.self && p.Deleted {
		p = presence{Version: p.Version + 1}
	}
	r.entries[owner] = p
}

func (r *roster) NodeMeta(int) []byte             { return nil }
func (r *roster) NotifyMsg([]byte)                {}
func (r *roster) GetBroadcasts(int, int) [][]byte { return nil }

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
	_ = json.Unmarshal(state, &entries) // it is a result of LocalState
	return entries
}

func TestReturningMemberDeletesHealthyEntries(t *testing.T) {
	for _, reasserts := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			bed, rosters := testbed.New(t), map[string]*roster{}
			for _, name := range []string{"a", "b", "c"} {
				r := &roster{self: name, reasserts: reasserts, entries: map[string]presence{name: {Version: 1}}}
				conf := bed.LANConfig(name)
				conf.Delegate, rosters[name] = r, r
				conf.Events = &nodetest.App{Leave: func(n *memberlist.Node) { r.merge(n.Name, presence{time.Now().UnixNano(), true}) }}
				bed.Join(bed.Create(conf), "a")
			}
			time.Sleep(time.Minute)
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
