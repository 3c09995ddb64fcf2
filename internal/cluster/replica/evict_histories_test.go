package replica

import (
	"errors"
	"flag"
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/protocol"
	"github.com/memberlist/memberlist/internal/test/longtest"
)

var numHistories = flag.Int("histories", 0, "number of histories in TestFullHistories; 0 means the default")

// TestFullHistories plays hours of faults with full stores: partitions with
// deletions on each side, crashes, outages, backups, rollbacks, message loss and
// clock skew. Writes may be refused. But no member may show a key that it has
// seen deleted, and in the end all must have exactly the other keys, accept
// writes, and be quiet.
func TestFullHistories(t *testing.T) {
	count := *numHistories
	if count == 0 {
		count = longtest.Pick(2, 30)
	}
	for seed := range uint64(count) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) { newFullHistory(t, seed).play() })
	}
}

// fullHistory is a group with a model. Each key is written once. The last member
// has no disk, and only reads, so that each change is durable.
type fullHistory struct {
	*group
	disks []*Restorer       // of the stopped members
	live  map[string]bool   // by key; false if it was deleted
	gone  []map[string]bool // by member: the keys that its process has seen vanish
	shown [][]string        // by member: its keys after the latest step
}

const (
	historyMembers = 5
	diskless       = historyMembers - 1
)

func newFullHistory(t *testing.T, seed uint64) *fullHistory {
	h := &fullHistory{
		disks: make([]*Restorer, historyMembers), live: map[string]bool{"old": true},
		gone: make([]map[string]bool, historyMembers), shown: make([][]string, historyMembers),
	}
	h.group = newFullGroup(t, historyMembers, withSeed(seed), func(g *group) {
		for i := range g.skew {
			g.skew[i] = []time.Duration{0, 3 * time.Second, 5 * time.Hour, -5 * time.Hour}[g.rand.IntN(4)]
			h.gone[i] = make(map[string]bool)
		}
	})
	h.begin(diskless, protocol.Current)
	if seed%2 == 1 {
		h.lose = func(_, _ int, _ []byte) bool { return h.rand.IntN(50) == 0 }
	}
	return h
}

func (h *fullHistory) play() {
	for range 20 {
		h.fault()
		h.work([]time.Duration{churnPause, time.Minute, 4 * time.Minute, fillTime}[h.rand.IntN(4)])
	}
	h.lose = nil
	h.repair()
	h.run(5 * time.Minute)
	h.must(h.churn(0, fillTime))
	for key, isLive := range h.live {
		h.want(key, map[bool]string{true: "v"}[isLive])
	}
	h.run(2 * time.Minute)
	h.wantEqual()
	h.broadcasts = 0
	if h.run(2 * time.Minute); h.broadcasts > 0 {
		h.t.Errorf("the idle members have sent %d broadcasts", h.broadcasts)
	}
}

func (h *fullHistory) fault() {
	i, kind := h.rand.IntN(historyMembers), h.rand.IntN(10)
	h.t.Logf("%v: fault %d of m%d; sides %v", h.now, kind, i, h.side)
	switch {
	case h.members[i] == nil:
		h.begin(i, protocol.Current)
	case kind == 0:
		h.disks[i] = h.crash(i)
	case kind == 1:
		h.disks[i] = h.leave(i)
	case kind == 2: // a rollback
		h.disks[i] = h.leave(i)
		h.begin(i, protocol.Release040)
	case kind == 3:
		h.outage()
		h.begin(i, protocol.Current)
	case kind == 4:
		h.restoreBackup(i)
	case kind <= 6:
		h.partition(h.rand.IntN(2), h.rand.IntN(2), h.rand.IntN(2), h.rand.IntN(3), h.rand.IntN(2))
	default:
		h.repair()
	}
}

// begin starts a process from the disk of its member. A member that starts
// during a partition knows of no diskless one on the other side, which is a
// documented exception. So that one is stopped.
func (h *fullHistory) begin(i int, version protocol.Version) {
	if h.side[i] != h.side[diskless] {
		h.crash(diskless)
	}
	h.options.Persistent, h.protocol = i != diskless, version
	h.disks[diskless] = nil
	h.shown[i] = nil
	clear(h.gone[i])
	h.start(i, h.disks[i])
}

func (h *fullHistory) outage() {
	for i, m := range h.members {
		if m != nil {
			h.disks[i] = h.crash(i)
		}
	}
	h.run(time.Duration(h.rand.IntN(60)) * time.Minute)
}

// restoreBackup restarts a member of a healthy cluster from a copy that is
// younger than the tombstones.
func (h *fullHistory) restoreBackup(i int) {
	h.repair()
	h.run(time.Minute)
	backup := h.stored(i)
	h.work(time.Minute)
	h.run(30 * time.Second)
	h.disks[i] = backup
	h.begin(i, protocol.Current)
}

// repair ends all faults.
func (h *fullHistory) repair() {
	h.partition()
	for i, m := range h.members {
		if m != nil && m.protocol < protocol.Current {
			h.disks[i] = h.leave(i)
		}
		if h.members[i] == nil {
			h.begin(i, protocol.Current)
		}
	}
}

// work lets random members put keys, and delete those of any member.
func (h *fullHistory) work(d time.Duration) {
	for range 2 * d / churnPause {
		if i := h.rand.IntN(diskless); h.members[i] != nil {
			h.change(i)
		}
		h.run(churnPause / 2)
	}
	for i, m := range h.members {
		if m != nil {
			h.observe(i)
		}
	}
}

func (h *fullHistory) keys(i int) []string {
	return slices.Sorted(maps.Keys(maps.Collect(h.spaces[i].All)))
}

func (h *fullHistory) change(i int) {
	const liveKeys = 10
	if keys := h.keys(i); len(keys) > liveKeys {
		key := keys[h.rand.IntN(len(keys))]
		h.delete(i, key)
		h.live[key] = false
	}
	key, ttl := fmt.Sprint("k", h.now), time.Duration(h.rand.IntN(2))*20*time.Hour
	if err := h.members[i].Put(h.time(i), h.spaces[i], key, "v", ttl); !errors.Is(err, ErrFull) {
		h.must(err)
		h.live[key] = true
	}
}

// observe checks that only deleted keys vanish, and that none returns.
func (h *fullHistory) observe(i int) {
	keys := h.keys(i)
	for _, key := range h.shown[i] {
		if !slices.Contains(keys, key) {
			h.gone[i][key] = true
		}
	}
	for key := range h.gone[i] {
		if h.live[key] || slices.Contains(keys, key) {
			h.t.Fatalf("after %v, m%d had lost %s, and has %q; it was deleted: %v", h.now, i, key, h.get(i, key), !h.live[key])
		}
	}
	h.shown[i] = keys
}
