package swim

import (
	"encoding/binary"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/memberlist/memberlist/internal/core/zone"
)

// member is one row of the table. A table may have ten thousand rows. To save
// memory, the data that few members need is allocated separately. The fields
// that are compared with every claim come first, because neighboring fields are
// often in the same cache line.
//
// Only table.setState changes state, and only table.setIdentity the Identity, so
// that the counters and indexes of the table always agree with its rows.
type member struct {
	*Identity              // never nil; its Name never changes
	incarnation uint32     // of the latest claim that was applied; for this node, the latest that it has announced
	slot        int32      // table.order[slot] is this member
	mark        uint32     // number of the latest call of sample that returned this member
	state       State      // for this node, Alive or Left
	answered    bool       // it has answered a ping of this node at its present address
	proof       proof      // that it is not forged, besides answered
	selected    bool       // by the latest call of Select
	since       instant    // time of the latest change of state
	carried     instant    // time of the latest reply to it that could carry broadcasts
	suspicion   *suspicion // not nil exactly while the state is Suspect
	removal     *timer     // not nil exactly while another member is Dead or Left; ends its row
	place       *place     // its zone and distance, or nil
}

// proof is a sign that a member exists, and was not forged by an attacker.
type proof uint8

// The proofs, from the weakest to the strongest.
const (
	noProof      proof = iota
	listedInJoin       // it was alive in the response to a join of this node
	aliveForLong       // it was alive for proofTime without a suspicion
)

// proofTime is the number of probe intervals within which some member would
// have suspected a forged one.
const proofTime = 10

func isAlive(x *member) bool   { return x.state == Alive }
func isPresent(x *member) bool { return x.state.present() }

// hasAnswered selects the members that have answered this node and have not
// left.
func hasAnswered(x *member) bool { return x.answered && x.state != Left }

// receivesGossip selects the members for gossip: all but those that have left.
// Dead members are included, because a member that is wrongly considered dead
// can then refute this.
func receivesGossip(x *member) bool { return x.state != Left }

// table is the member table: a map for lookups and a slice for everything that
// depends on an order. The slice is also the probe order: members before cursor
// have been probed in this pass.
type table struct {
	byName   map[string]*member
	order    []*member
	digests  []uint32  // of the addresses in order, see hasAddress
	sorted   []*member // see sortedByName; nil after a member was added or removed
	cursor   int
	present  int                 // members alive or suspect
	peak     int                 // the size that the cluster should have: the highest value of present, see shrink
	answered int                 // members that have answered this node
	joins    int                 // how often a dead, left or new member became alive
	joinedAt instant             // when that last happened
	version  uint64              // grows with every visible change
	listed   uint64              // grows when a member becomes or ceases to be present, or changes its identity meanwhile
	doubted  uint64              // grows when an alive member becomes a suspect, or the reverse
	samples  uint32              // number of calls of sample, see member.mark
	sampled  []*member           // result of the latest sample
	zones    zone.Table[*member] // the members that have a zone
}

// find returns the member with that name, or nil.
func (t *table) find(name string) *member { return t.byName[name] }

// sortedByName returns all members. The caller must not change the result.
func (t *table) sortedByName() []*member {
	if t.sorted == nil {
		t.sorted = slices.Clone(t.order)
		slices.SortFunc(t.sorted, func(a, b *member) int { return strings.Compare(a.Name, b.Name) })
	}
	return t.sorted
}

// hasAddress reports whether a member other than the excluded one has an address.
// It is called for each new member. A search through the digests is twenty times
// as fast as one through the members, and a map would take five times the memory.
func (t *table) hasAddress(addr netip.AddrPort, excluded *member) bool {
	want := digest(addr)
	for i, d := range t.digests {
		if d == want && t.order[i] != excluded && t.order[i].Addr == addr {
			return true
		}
	}
	return false
}

// digest returns a number that is equal for the same addresses, and rarely for
// others.
func digest(addr netip.AddrPort) uint32 {
	ip := addr.Addr().As16() // IPv4 in its IPv6 form
	return binary.BigEndian.Uint32(ip[12:]) ^ binary.BigEndian.Uint32(ip[4:]) ^ uint32(addr.Port())<<16
}

// add adds a row for a new member, which is dead at first. It gets a random
// position among the members that are still to be probed in this pass.
func (t *table) add(id *Identity, now instant, r *rand.Rand) *member {
	x := &member{Identity: id, state: Dead, since: now, slot: int32(len(t.order))}
	t.byName[id.Name], t.sorted = x, nil
	t.order, t.digests = append(t.order, x), append(t.digests, digest(id.Addr))
	t.swap(t.cursor+r.IntN(len(t.order)-t.cursor), len(t.order)-1)
	t.version++
	return x
}

// remove removes a dead or left member. It moves other members in the probe
// order so that none of them is skipped or probed twice in the current pass.
func (t *table) remove(x *member) {
	t.setAnswered(x, false)
	t.exitZone(x)
	delete(t.byName, x.Name)
	t.sorted = nil
	hole, last := int(x.slot), len(t.order)-1
	if hole < t.cursor { // x was probed in this pass: fill the hole with another such member
		t.cursor--
		t.swap(hole, t.cursor)
		hole = t.cursor
	}
	t.swap(hole, last)
	t.order[last] = nil
	t.order, t.digests = t.order[:last], t.digests[:last]
	t.version++
}

func (t *table) swap(i, j int) {
	t.order[i], t.order[j] = t.order[j], t.order[i]
	t.digests[i], t.digests[j] = t.digests[j], t.digests[i]
	t.order[i].slot, t.order[j].slot = int32(i), int32(j)
}

// setState changes the state of a member and updates the counters. It reports
// whether the state has changed.
func (t *table) setState(x *member, to State, now instant) bool {
	if x.state == to {
		return false
	}
	switch {
	case x.state.present() && to.present():
		t.doubted++
	case x.state.present():
		t.listed++
		t.present--
		if to == Left {
			t.shrink()
		}
	case to.present():
		t.listed++
		t.present++
		t.peak = max(t.peak, t.present)
		t.joins++
		t.joinedAt = now
	}
	t.exitZone(x)
	x.state, x.since = to, now
	t.enterZone(x)
	t.version++
	return true
}

// shrink lowers peak after a member has left. A cluster that shrinks on purpose
// does not miss the members that have failed before, unless they are half of it:
// it may then be the smaller part of a partition.
func (t *table) shrink() {
	if before := t.present + 1; t.peak >= 2*before {
		t.peak--
	} else {
		t.peak = t.present
	}
}

// setIdentity replaces the identity of a member.
func (t *table) setIdentity(x *member, id *Identity) {
	if id.Addr != x.Addr {
		t.setAnswered(x, false) // the new address may be wrong
		x.forgetDistance()
	}
	if isPresent(x) {
		t.listed++
	}
	x.Identity, t.digests[x.slot] = id, digest(id.Addr)
	t.version++
}

// setAnswered records whether a member has answered this node.
func (t *table) setAnswered(x *member, yes bool) {
	if x.answered != yes {
		x.answered = yes
		if yes {
			t.answered++
		} else {
			t.answered--
		}
	}
}

// nextToProbe returns the next member in the probe order that is alive or
// suspect. It skips this node, and returns nil if there is no other such
// member. At the end of a pass the order is shuffled.
func (t *table) nextToProbe(self *member, r *rand.Rand) *member {
	if t.present == 0 || t.present == 1 && self.state.present() {
		return nil
	}
	for range 2 * len(t.order) { // the rest of this pass, and a new one
		if t.cursor >= len(t.order) {
			t.cursor = 0
			r.Shuffle(len(t.order), t.swap)
		}
		x := t.order[t.cursor]
		t.cursor++
		if x != self && x.state.present() {
			return x
		}
	}
	return nil
}

// Churn is a series of at least minChurn changes, or of 1/churnShare of the
// members, each less than churnGap after the previous one. Gossip alone spreads
// fewer changes reliably, and push/pulls cost more in a large cluster. After
// churnGap a change has reached nearly all members, so the next does not
// overlap.
const (
	minChurn   = 8
	churnShare = 50
	churnGap   = 2 * time.Second
)

// churnSize returns the number of changes that count as churn.
func (t *table) churnSize() int { return max(minChurn, t.present/churnShare) }
