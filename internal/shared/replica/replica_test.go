package replica

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/test/longtest"
)

// group is a cluster of members with the names m0, m1 and so on. Each has a
// store with one space, all of the same Kind. The network between the members
// is simulated and may lose messages.
type group struct {
	t          testing.TB
	rand       *rand.Rand
	now        time.Duration       // time since the stores were created
	loss       float64             // probability that a message is lost
	cut        func(a, b int) bool // reports whether members a and b cannot reach each other
	skew       []int64             // error of the wall clock of each member, in microseconds
	stores     []*Store            // by number of the member
	spaces     []*Space            // by number of the member
	bytes      int                 // total size of the messages for single members
	broadcasts int                 // number of broadcasts
}

// newGroup returns a group of n members. kind is the kind of their space.
func newGroup(t testing.TB, n int, kind Kind) *group { return newSeededGroup(t, n, kind, 1) }

// newSeededGroup is like newGroup, but it also sets the seed of the random
// numbers.
func newSeededGroup(t testing.TB, n int, kind Kind, seed uint64) *group {
	g := &group{t: t, rand: rand.New(rand.NewPCG(seed, 1)), cut: func(int, int) bool { return false }}
	for i := range n {
		s := New(Options{
			Self: fmt.Sprint("m", i), MaxBytes: 64 << 20, TombstoneTTL: 24 * time.Hour, MaxBroadcast: 900, Rand: g.rand,
		})
		sp, err := s.Open(kind, "test")
		if err != nil {
			t.Fatal(err)
		}
		s.origin, sp.synced = 1, true // it is not a new member
		g.stores, g.spaces, g.skew = append(g.stores, s), append(g.spaces, sp), append(g.skew, 0)
	}
	return g
}

// time returns the current time on the clocks of member i.
func (g *group) time(i int) Time {
	return Time{Now: g.now, Wall: uint64(1_700_000_000_000_000 + g.now.Microseconds() + g.skew[i])}
}

// index returns the number of a member from its name.
func (g *group) index(name string) int {
	var i int
	fmt.Sscanf(name, "m%d", &i)
	return i
}

// deliver sends the waiting messages of all stores, and then those that the
// receivers send in response, until there are no more. A broadcast is sent to
// each member separately. So it can be lost for one member, but reach the
// others.
func (g *group) deliver() {
	for sent := true; sent; {
		sent = false
		for i, s := range g.stores {
			out := s.Take()
			for _, b := range out.Broadcasts {
				sent = true
				g.broadcasts++
				for j := range g.stores {
					g.send(i, j, b.Msg)
				}
			}
			for _, m := range out.Messages {
				sent = true
				g.bytes += len(m.Msg)
				g.send(i, g.index(m.To), m.Msg)
			}
		}
	}
}

// send passes a message to the store of one member, unless it is lost or the
// two members cannot reach each other.
func (g *group) send(from, to int, msg []byte) {
	if from == to || g.cut(from, to) || g.rand.Float64() < g.loss {
		return
	}
	if err := g.stores[to].Receive(g.time(to), bytes.TrimPrefix(msg, []byte(Prefix))); err != nil {
		g.t.Fatalf("kind %d: %v", msg[len(Prefix)], err)
	}
}

// advance advances the time by d. Meanwhile, the members do not compare their
// data. advance calls Tick every minute, because a store would otherwise assume
// that its process was suspended.
func (g *group) advance(d time.Duration) {
	for end := g.now + d; g.now < end; {
		g.now = min(end, g.now+maxPause)
		for i, s := range g.stores {
			s.Tick(g.time(i))
		}
	}
}

// round advances the time by 10 seconds. Then each member compares its data
// with that of a random member.
func (g *group) round() {
	g.now += 10 * time.Second
	for i, s := range g.stores {
		s.Tick(g.time(i))
		if j := g.rand.IntN(len(g.stores)); j != i {
			s.Sync(g.time(i), g.stores[j].Self)
		}
		g.deliver()
	}
}

// wantSameEntries checks that all members have the same entries. The error
// begins with situation.
func (g *group) wantSameEntries(situation string) {
	g.t.Helper()
	for i, sp := range g.spaces {
		if sp.digest != g.spaces[0].digest {
			g.t.Fatalf("%s: the entries of member %d differ from those of member 0 (%d and %d entries)", situation, i, sp.count, g.spaces[0].count)
		}
	}
}

// A new member asks for missing data repeatedly, while a comparison with many
// entries takes long. It must not receive their hashes again each time: the work
// would grow with the square of the number of entries.
func TestOneComparisonAtATime(t *testing.T) {
	g := newGroup(t, 2, Map)
	g.spaces[1].synced = false
	for i := range 2000 {
		if err := g.stores[0].Put(g.time(0), g.spaces[0], fmt.Sprint("key", i), "value", 0); err != nil {
			t.Fatal(err)
		}
	}
	g.stores[0].Take() // the broadcasts are lost
	g.now += 10 * time.Second
	for range 20 {
		g.stores[1].Sync(g.time(1), "m0")
	}
	g.deliver()
	g.wantSameEntries("after 20 requests")
	if g.bytes > 500_000 { // 20 times 2,000 hashes of 16 bytes alone are 640,000 bytes
		t.Errorf("%d bytes were sent", g.bytes)
	}
}

// Members 1 and 2 start at the same time, and member 0 has the data. The empty
// maps of the two are equal, but neither may conclude that the map of the cluster
// is empty: it would replace values that it has not seen.
func TestNewMembersCompareWithEachOther(t *testing.T) {
	g := newGroup(t, 3, Map)
	wantSynced := func(when string, want bool) {
		t.Helper()
		for i := 1; i <= 2; i++ {
			if got := g.spaces[i].synced; got != want {
				t.Errorf("%s: member %d has all entries: %v, want %v (it has %d)", when, i, got, want, g.spaces[i].count)
			}
		}
	}
	g.spaces[1].synced, g.spaces[2].synced = false, false
	if err := g.stores[0].Put(g.time(0), g.spaces[0], "key", "value", 0); err != nil {
		t.Fatal(err)
	}
	g.stores[0].Take() // the broadcast is lost
	g.stores[1].Sync(g.time(1), "m2")
	g.deliver()
	wantSynced("both are new", false)

	g.stores[1].Sync(g.time(1), "m0")
	g.send(1, 0, g.stores[1].Take().Messages[0].Msg)
	g.send(0, 1, g.stores[0].Take().Messages[0].Msg)
	request := g.stores[1].Take().Messages[0].Msg // for the hashes of member 0; it is delayed
	for i := 1; i <= 2; i++ {
		g.stores[i].Sync(g.time(i), g.stores[3-i].Self)
		g.deliver()
	}
	wantSynced("member 1 waits for member 0", false)

	g.send(1, 0, request)
	g.deliver()
	g.stores[2].Sync(g.time(2), "m0")
	g.deliver()
	wantSynced("after comparisons with member 0", true)
	g.wantSameEntries("after comparisons with member 0")
}

// A member changes two keys before it has the data of the others. One of them has
// a value already, so the change is ignored. The other change is effective, and
// must not be reported as ignored when another member replaces it later.
func TestIgnoredChanges(t *testing.T) {
	g := newGroup(t, 2, Map)
	g.spaces[1].synced = false
	g.stores[1].earlyLimit = func(sp *Space) uint64 {
		if sp.synced {
			return 0
		}
		return beforeOthers
	}
	put := func(i int, key, value string) {
		t.Helper()
		if err := g.stores[i].Put(g.time(i), g.spaces[i], key, value, 0); err != nil {
			t.Fatal(err)
		}
	}
	put(0, "known", "old")
	g.stores[0].Take() // the broadcast is lost
	put(1, "known", "early")
	put(1, "absent", "early")
	for range 2 {
		g.stores[1].Sync(g.time(1), "m0")
		g.deliver()
	}
	if v, _ := g.spaces[0].Get("absent"); v.Data != "early" || !g.spaces[1].synced {
		t.Fatalf("the early change is not effective: %q", v.Data)
	}
	put(0, "absent", "new")
	g.deliver()
	if v, _ := g.spaces[1].Get("absent"); v.Data != "new" {
		t.Errorf("the new value is %q", v.Data)
	}
	put(0, "known", "new")
	g.deliver()
	if got := g.spaces[1].Ignored(); len(got) != 1 || got[0] != "known" {
		t.Errorf("ignored changes: %q, want only that of the known key", got)
	}
	if got := g.spaces[1].Ignored(); len(got) > 0 {
		t.Errorf("ignored changes: %q are returned again", got)
	}
}

// TestMembersAgree changes values at random. The network loses messages and is
// partitioned, and the clocks of the members differ by hours. When the faults
// have ended, all members must have the same entries after six rounds of
// comparisons.
func TestMembersAgree(t *testing.T) {
	for seed := range uint64(longtest.Pick(15, 30)) {
		g := newSeededGroup(t, 2+int(seed%9), Map, seed)
		for i := range g.skew { // -3 to 3 hours
			g.skew[i] = g.rand.Int64N(int64(6*time.Hour/time.Microsecond)) - int64(3*time.Hour/time.Microsecond)
		}
		for step := range 400 {
			switch g.rand.IntN(20) { // in some steps, change the network or compare data
			case 0:
				g.loss = []float64{0, 0.02, 0.5}[g.rand.IntN(3)]
			case 1: // separate the first members from the others
				first := g.rand.IntN(len(g.stores) + 1)
				g.cut = func(a, b int) bool { return (a < first) != (b < first) }
			case 2:
				g.round()
			}
			i, key := g.rand.IntN(len(g.stores)), fmt.Sprint("key", g.rand.IntN(50))
			if g.rand.IntN(4) == 0 {
				g.stores[i].Delete(g.time(i), g.spaces[i], key)
			} else {
				value := fmt.Sprint(step, strings.Repeat("x", g.rand.IntN(2)*1200)) // half of the values are too long for a broadcast
				if err := g.stores[i].Put(g.time(i), g.spaces[i], key, value, 0); err != nil {
					t.Fatal(err)
				}
			}
			g.now += time.Duration(g.rand.IntN(2000)) * time.Millisecond
			g.deliver()
		}
		g.loss, g.cut = 0, func(int, int) bool { return false }
		for range 6 {
			g.round()
		}
		g.wantSameEntries(fmt.Sprint("seed ", seed))
		// A member can replace a value that it knows, although its clock may be
		// hours behind that of the previous writer.
		latest := map[string]string{}
		for i, s := range g.stores {
			key := fmt.Sprint("key", i)
			latest[key] = fmt.Sprint("last of ", i)
			if err := s.Put(g.time(i), g.spaces[i], key, latest[key], 0); err != nil {
				t.Fatal(err)
			}
			g.deliver()
		}
		for i, sp := range g.spaces {
			for key, want := range latest {
				if v, _ := sp.Get(key); v.Data != want {
					t.Errorf("seed %d: member %d has %s = %q, want %q", seed, i, key, v.Data, want)
				}
			}
		}
	}
}

// TestDeletedValuesStayDeleted deletes a value while member 4 cannot be
// reached. Member 4 returns after 23 hours and still has the value. The others
// remember the deletion for 24 hours, so they must not accept the value again.
func TestDeletedValuesStayDeleted(t *testing.T) {
	g := newGroup(t, 5, Map)
	g.stores[0].Put(g.time(0), g.spaces[0], "k", "v", 0)
	g.deliver()
	g.cut = func(a, b int) bool { return a == 4 || b == 4 }
	g.stores[1].Delete(g.time(1), g.spaces[1], "k")
	g.deliver()
	g.now += 23 * time.Hour
	g.cut = func(int, int) bool { return false }
	for range 6 {
		g.round()
	}
	for i, sp := range g.spaces {
		if v, ok := sp.Get("k"); ok {
			t.Errorf("member %d has the deleted value %q", i, v.Data)
		}
	}
	g.wantSameEntries("after the partition")
	g.now += 48 * time.Hour
	for i, s := range g.stores {
		s.Tick(g.time(i))
		if s.Size() != 0 || len(g.spaces[i].entries) != 0 {
			t.Errorf("member %d still stores %d bytes after all lifetimes have ended", i, s.Size())
		}
	}
}

// A copy of a deleted value may arrive when the lifetime of the tombstone has just
// ended. The value must not return.
func TestLateCopyOfDeletedValue(t *testing.T) {
	g := newGroup(t, 2, Map)
	g.stores[0].Put(g.time(0), g.spaces[0], "k", "v", 0)
	late := g.stores[0].Take().Broadcasts[0].Msg
	g.stores[0].Delete(g.time(0), g.spaces[0], "k")
	g.deliver()
	g.advance(24*time.Hour + 30*time.Second)
	g.send(0, 1, late)
	if v, ok := g.spaces[1].Get("k"); ok {
		t.Errorf("the deleted value %q returned", v.Data)
	}
}

// TestLifetime replaces a value by one that expires after a minute. It must
// expire at the same time on member 1, whose clock is an hour fast.
func TestLifetime(t *testing.T) {
	g := newGroup(t, 3, Map)
	g.skew[1] = int64(time.Hour / time.Microsecond)
	g.stores[0].Put(g.time(0), g.spaces[0], "k", "old", 0)
	g.deliver()
	g.stores[0].Put(g.time(0), g.spaces[0], "k", "new", time.Minute)
	g.deliver()
	for _, pause := range []time.Duration{59 * time.Second, 2 * time.Second} { // check after 59 and 61 seconds
		g.now += pause
		for i, s := range g.stores {
			s.Tick(g.time(i))
			if _, ok := g.spaces[i].Get("k"); ok != (g.now < time.Minute) {
				t.Errorf("after %v, member %d has the value: %v", g.now, i, ok)
			}
		}
	}
	g.wantSameEntries("after the end of the lifetime")
	if g.spaces[0].count != 1 {
		t.Error("an expired value must leave a tombstone, or the older value could return")
	}
}

// TestReturnAfterLongAbsence separates member 3 from the others for 30 hours.
// Meanwhile, key1 is deleted. Deletions are remembered for only 24 hours.
func TestReturnAfterLongAbsence(t *testing.T) {
	// setup returns four members with one value each. Member 3 is separated,
	// and the others have deleted key1.
	setup := func() *group {
		g := newGroup(t, 4, Map)
		for i := range g.stores {
			g.stores[i].Put(g.time(i), g.spaces[i], fmt.Sprint("key", i), "v", 0)
			g.deliver()
		}
		for range 3 {
			g.round()
		}
		g.cut = func(a, b int) bool { return a == 3 || b == 3 }
		g.stores[0].Delete(g.time(0), g.spaces[0], "key1")
		g.deliver()
		return g
	}
	t.Run("the others kept the deletion", func(t *testing.T) { // member 3 must accept it
		g := setup()
		for range 30 * 6 { // 30 hours, a round every 10 minutes
			g.advance(10*time.Minute - 10*time.Second)
			g.round()
		}
		g.cut = func(int, int) bool { return false }
		for range 10 {
			g.round()
		}
		g.wantSameEntries("after the return")
		if _, ok := g.spaces[0].Get("key1"); ok {
			t.Error("a deleted value returned")
		}
		if _, ok := g.spaces[0].Get("key3"); !ok {
			t.Error("the value that the absent member wrote is lost")
		}
	})
	t.Run("the only other member is new", func(t *testing.T) { // member 3 must keep its data, and the new member must get it
		g := setup()
		g.advance(30 * time.Hour)
		// Replace member 0 by a new process without data.
		fresh := newGroup(t, 1, Map)
		g.stores[0], g.spaces[0] = fresh.stores[0], fresh.spaces[0]
		g.cut = func(a, b int) bool { return min(a, b) != 0 || max(a, b) != 3 } // only members 0 and 3 reach each other
		g.stores[3].Sync(g.time(3), "m0")
		g.deliver()
		if n := g.spaces[0].count; n != 4 {
			t.Errorf("the new member has %d entries, want all 4 of member 3, including the deleted one", n)
		}
	})
}

// In a MemberMap, only the member itself can write its value. The others remove
// the value when the member is gone, and accept it again when it returns.
func TestMemberMap(t *testing.T) {
	g := newGroup(t, 3, MemberMap)
	for i, s := range g.stores {
		s.Put(g.time(i), g.spaces[i], s.Self, fmt.Sprint("value ", i), 0)
		g.deliver()
	}
	for _, i := range []int{0, 1} { // these members consider member 2 dead
		g.stores[i].RemoveOwned(g.time(i), g.spaces[i], "m2")
		if _, ok := g.spaces[i].Get("m2"); ok {
			t.Error("the value of a member that is gone remains")
		}
	}
	if g.spaces[0].digest != g.spaces[1].digest {
		t.Error("members that remove a value independently must agree")
	}
	for range 3 { // member 2 learns that its value was removed, and writes it again
		g.round()
	}
	g.wantSameEntries("after the member returned")
	if v, _ := g.spaces[0].Get("m2"); v.Data != "value 2" {
		t.Errorf("a member that returns has the value %q", v.Data)
	}
	// Member 2 restarts and has no value. Its previous value must be removed.
	fresh := newGroup(t, 3, MemberMap)
	g.stores[2], g.spaces[2] = fresh.stores[2], fresh.spaces[2]
	for range 3 {
		g.round()
	}
	g.wantSameEntries("after the restart")
	if v, ok := g.spaces[0].Get("m2"); ok {
		t.Errorf("the value %q of the previous process remains", v.Data)
	}
	// Member 0 tries to change the value of member 1, which cannot defend it.
	g.cut = func(a, b int) bool { return a == 1 || b == 1 }
	g.stores[0].Put(g.time(0), g.spaces[0], "m1", "forged", 0)
	g.deliver()
	if v, _ := g.spaces[2].Get("m1"); v.Data != "value 1" {
		t.Errorf("another member has changed the value to %q", v.Data)
	}
}

// A large value is announced in a broadcast. Each of the 7 other members must
// request it from only one member.
func TestLargeValuesAreFetchedOnce(t *testing.T) {
	g := newGroup(t, 8, Map)
	value := strings.Repeat("x", MaxValue)
	if err := g.stores[0].Put(g.time(0), g.spaces[0], "k", value, 0); err != nil {
		t.Fatal(err)
	}
	g.deliver()
	g.wantSameEntries("after the broadcast")
	t.Logf("%.2f transfers", float64(g.bytes)/MaxValue)
	if transfers := float64(g.bytes) / MaxValue; transfers > 1.1*float64(len(g.stores)-1) {
		t.Errorf("%.1f transfers to %d members", transfers, len(g.stores)-1)
	}
}

// Member 2 learns from members 0 and 1 that they have a large value. It
// requests the value from member 0. Because member 0 does not answer in time,
// it must then request the value from member 1.
func TestUnansweredFetchAsksOthers(t *testing.T) {
	g := newGroup(t, 3, Map)
	value := strings.Repeat("x", 5000)
	g.stores[0].Put(g.time(0), g.spaces[0], "k", value, 0)
	notice := g.stores[0].Take().Broadcasts[0].Msg
	g.send(0, 2, notice)
	g.send(0, 1, notice)
	g.send(1, 0, g.stores[1].Take().Messages[0].Msg)   // member 1 requests the value from member 0
	g.send(0, 1, g.stores[0].Take().Messages[0].Msg)   // member 0 sends the value
	g.send(1, 2, g.stores[1].Take().Broadcasts[0].Msg) // member 1 announces that it has the value
	if requests := g.stores[2].Take().Messages; len(requests) != 1 || requests[0].To != "m0" {
		t.Fatalf("the first requests are %v, want one to m0", requests)
	}
	const timeout = fetchTimeout + 5000*time.Second/fetchRate // for a value of 5,000 bytes
	if at, ok := g.stores[2].Next(); !ok || at != timeout {
		t.Errorf("next timer at %v, want %v", at, timeout)
	}
	g.now += timeout
	g.stores[2].Tick(g.time(2))
	if requests := g.stores[2].Take().Messages; len(requests) != 1 || requests[0].To != "m1" {
		t.Errorf("after the timeout, the requests are %v, want one to m1", requests)
	}
}

// TestSlowFetches announces ten values to member 2 at once. They arrive over a link that
// needs 3 seconds for each. Member 2 must not request them from another member as well.
func TestSlowFetches(t *testing.T) {
	const values = 10
	large := strings.Repeat("x", MaxValue)
	g := newGroup(t, 3, Map)
	g.cut = func(a, b int) bool { return a == 2 || b == 2 }
	for i := range values {
		if err := g.stores[0].Put(g.time(0), g.spaces[0], fmt.Sprint(i), large, 0); err != nil {
			t.Fatal(err)
		}
	}
	g.deliver()
	g.cut = func(int, int) bool { return false }
	for i := range 2 {
		for _, e := range g.spaces[i].sortedEntries() {
			g.send(i, 2, g.stores[i].notice(g.spaces[i], e))
		}
	}
	requests := g.stores[2].Take().Messages
	for _, r := range requests {
		g.send(2, 0, r.Msg)
	}
	for _, value := range g.stores[0].Take().Messages {
		for range 3 {
			g.now += time.Second
			g.stores[2].Tick(g.time(2))
		}
		g.send(0, 2, value.Msg)
		requests = append(requests, g.stores[2].Take().Messages...)
	}
	g.wantSameEntries("after 30 seconds")
	if len(requests) != values {
		t.Errorf("%d requests for %d values", len(requests), values)
	}
}

// TestComparisonDuringFetch compares the data of members 1 and 2 while member 2
// waits for a large value from member 0. Member 1, which has the value, must
// not send it as well.
func TestComparisonDuringFetch(t *testing.T) {
	g := newGroup(t, 3, Map)
	for range 3 { // so that no member is new: all have compared their data before
		g.round()
	}
	g.stores[0].Put(g.time(0), g.spaces[0], "k", strings.Repeat("x", MaxValue), 0)
	notice := g.stores[0].Take().Broadcasts[0].Msg
	g.cut = func(a, b int) bool { return a == 2 || b == 2 }
	g.send(0, 1, notice)
	g.deliver() // member 1 has the value
	g.cut = func(int, int) bool { return false }
	g.send(0, 2, notice)
	request := g.stores[2].Take().Messages[0] // asks member 0 for the value; delivered after the comparisons
	// Member 2 still waits, because the timeout is longer for a large value.
	g.now += fetchTimeout
	g.bytes = 0
	for _, from := range []int{1, 2} { // each of the two members starts a comparison with the other
		other := 3 - from
		g.stores[from].Sync(g.time(from), g.stores[other].Self)
		g.deliver()
	}
	if g.bytes > MaxValue/10 {
		t.Errorf("comparisons send %d bytes while the value is being fetched", g.bytes)
	}
	g.send(2, 0, request.Msg)
	g.deliver()
	g.wantSameEntries("after the request has arrived")
}

// TestUnchangedEntriesCostOnlyDigests checks that members send only digests
// while no data changes: at most 5 bytes per second.
func TestUnchangedEntriesCostOnlyDigests(t *testing.T) {
	g := newGroup(t, 10, Map)
	for _, s := range g.stores { // in a cluster, each member has a second space: see the constant directory
		sp, err := s.Open(MemberMap, "spaces")
		if err != nil {
			t.Fatal(err)
		}
		sp.synced = true
	}
	for i := range 1000 {
		g.stores[0].Put(g.time(0), g.spaces[0], fmt.Sprint("key", i), "value", 0)
	}
	g.deliver()
	g.wantSameEntries("at first")
	g.bytes, g.broadcasts = 0, 0
	const rounds = 60
	for range rounds {
		g.round()
	}
	perSecond := float64(g.bytes) / float64(len(g.stores)) / (rounds * 10) // a round takes 10 seconds
	t.Logf("%.1f bytes per member and second", perSecond)
	if g.broadcasts > 0 || perSecond > 5 {
		t.Errorf("%d broadcasts and %.1f bytes per member and second, want 0 and at most 5", g.broadcasts, perSecond)
	}
}

// TestLimits checks the limits for the size of keys, values and the store.
func TestLimits(t *testing.T) {
	g := newGroup(t, 2, Map)
	s, sp := g.stores[0], g.spaces[0]
	s.MaxBytes, g.stores[1].MaxBytes = 10_000, 1000 // store 1 cannot hold all entries of store 0
	if err := s.Put(g.time(0), sp, strings.Repeat("k", MaxKey+1), "", 0); err != ErrTooLarge {
		t.Errorf("long key: %v", err)
	}
	if err := s.Put(g.time(0), sp, "k", strings.Repeat("v", MaxValue+1), 0); err != ErrTooLarge {
		t.Errorf("long value: %v", err)
	}
	var err error
	for i := 0; err == nil; i++ {
		err = s.Put(g.time(0), sp, fmt.Sprint(i), "value", 0)
	}
	if err != ErrFull || s.Size() > s.MaxBytes {
		t.Errorf("full store: %v, %d bytes", err, s.Size())
	}
	if err := s.Put(g.time(0), sp, "1", "other", 0); err != nil {
		t.Errorf("replacing a value in a full store: %v", err)
	}
	g.deliver()
	if size := g.stores[1].Size(); size == 0 || size > 2*g.stores[1].MaxBytes {
		t.Errorf("a store of 1,000 bytes accepts %d bytes from other members", size)
	}
	// The timers of replaced values must be removed.
	for range 5 * minTimers {
		s.Put(g.time(0), sp, "2", "value", time.Hour)
	}
	if len(s.timers) > minTimers+2*len(sp.entries)+1 {
		t.Errorf("%d timers for %d entries", len(s.timers), len(sp.entries))
	}
}

// TestHashCollision stores three keys as if they had the same hash. The entries
// of such keys form a linked list.
func TestHashCollision(t *testing.T) {
	g := newGroup(t, 1, Map)
	s, sp := g.stores[0], g.spaces[0]
	for _, key := range []string{"a", "b", "c"} {
		e := &entry{key: key, value: key, writer: "m", version: 1}
		s.set(sp, nil, e)
		delete(sp.entries, Hash(key)) // move the entry to the list of key a
		e.next = sp.entries[Hash("a")]
		sp.entries[Hash("a")] = e
	}
	found := 0
	for e := range sp.each {
		if e.key == e.value { // as set above
			found++
		}
	}
	s.remove(sp, sp.entries[Hash("a")].next) // from the middle of the list
	if v, ok := sp.Get("a"); found != 3 || !ok || v.Data != "a" {
		t.Errorf("%d of 3 entries found; a is %q", found, v.Data)
	}
}

// Member 0 sends member 1 an entry of a map twice. Only member 0 has opened
// this map, so it is an unknown space for member 1. Member 1 must broadcast the
// first copy, because other members may have opened the map. It must ignore the
// second one.
func TestUnknownSpacesAreForwardedOnce(t *testing.T) {
	g := newGroup(t, 2, Map)
	other, err := g.stores[0].Open(Map, "other")
	if err != nil {
		t.Fatal(err)
	}
	g.stores[0].Put(g.time(0), other, "k", "v", 0)
	msg := g.stores[0].Take().Broadcasts[0].Msg
	for i, want := range []int{1, 0} {
		g.send(0, 1, msg)
		if out := g.stores[1].Take(); len(out.Broadcasts) != want {
			t.Errorf("time %d: forwarded %d times, want %d", i+1, len(out.Broadcasts), want)
		}
	}
	if g.stores[1].Size() != 0 {
		t.Error("an entry of an unknown space is stored")
	}
}

// TestRestoredValuesAreCounted partitions a cluster for longer than deletions
// are remembered. One half deletes two keys. After the partition, member 0
// receives them again from the other half, and must count them in
// Output.Restored.
func TestRestoredValuesAreCounted(t *testing.T) {
	g := newGroup(t, 4, Map)
	for i := range g.stores {
		g.stores[i].Put(g.time(i), g.spaces[i], fmt.Sprint("key", i), "v", 0)
		g.deliver()
	}
	for range 4 {
		g.round()
	}
	half := func(i int) int { return i / 2 } // members 0 and 1, and members 2 and 3
	g.cut = func(a, b int) bool { return half(a) != half(b) }
	g.stores[0].Delete(g.time(0), g.spaces[0], "key1")
	g.stores[0].Delete(g.time(0), g.spaces[0], "key2")
	g.deliver()
	for range 30 * 6 { // 30 hours, a round every 10 minutes
		g.advance(10*time.Minute - 10*time.Second)
		g.round()
	}
	g.cut = func(int, int) bool { return false }
	g.stores[0].Sync(g.time(0), "m2")
	restored := 0
	for range 10 {
		for i, s := range g.stores[:3] { // deliver only the messages of the comparison, no broadcasts
			out := s.Take()
			if i == 0 {
				restored += out.MaybeDeleted
			}
			for _, m := range out.Messages {
				g.send(i, g.index(m.To), m.Msg)
			}
		}
	}
	if restored != 2 {
		t.Errorf("%d keys returned, want 2", restored)
	}
}

// TestSuspendedStore checks a member whose process was suspended for an hour.
// Its data may be outdated. Until it has compared the data with another member,
// it must not send entries that others have written.
func TestSuspendedStore(t *testing.T) {
	g := newGroup(t, 2, Map)
	for i := range g.stores {
		g.stores[i].Put(g.time(i), g.spaces[i], fmt.Sprint("key", i), "v", 0)
		g.deliver()
	}
	g.round()
	g.stores[1].Sync(g.time(1), "m0")
	g.deliver()
	request := binary.LittleEndian.AppendUint32(appendString([]byte{kindWant}, "m1"), g.spaces[0].id)
	request = binary.LittleEndian.AppendUint64(request, Hash("key1"))
	// replies requests key1 from m0. This entry was written by m1. replies
	// returns the number of messages that m0 sends.
	replies := func() int {
		if err := g.stores[0].Receive(g.time(0), request); err != nil {
			t.Fatal(err)
		}
		return len(g.stores[0].Take().Messages)
	}
	if n := replies(); n != 1 {
		t.Fatalf("%d messages before the suspension, want 1", n)
	}
	g.now += time.Hour // without inputs, as if the process was suspended
	old := appendEntry([]byte{kindEntries}, g.spaces[0].id, &entry{key: "old", writer: "m1", version: 1}, 0)
	if err := g.stores[0].Receive(g.time(0), old); err != nil {
		t.Fatal(err)
	}
	if _, ok := g.spaces[0].Get("old"); ok {
		t.Error("a message that has waited during the suspension is applied")
	}
	g.now += staleTime // from now on, messages are no longer ignored
	if n := replies(); n != 0 {
		t.Error("after a suspension it sends the entries of others")
	}
	g.stores[1].Sync(g.time(1), "m0")
	g.deliver()
	if n := replies(); n != 1 {
		t.Error("after a comparison it does not send the entries of others")
	}
}

// TestAloneMemberBroadcastsNothing publishes a message without other members,
// and another message with one other member. The first one must not be
// broadcast: the broadcast would wait in a queue until a member joins, and the
// age in it would then be wrong.
func TestAloneMemberBroadcastsNothing(t *testing.T) {
	g := newGroup(t, 1, Topic)
	m := NewMember(g.stores[0].Options)
	topic, _ := m.Open(Topic, "test")
	m.Joined(g.time(0), m.Self)
	for _, others := range []int{0, 1} {
		if err := m.Put(g.time(0), topic, fmt.Sprint("message", others), "", 0); err != nil {
			t.Fatal(err)
		}
		if out := m.Take(); len(out.Broadcasts) != others {
			t.Errorf("%d broadcasts with %d other members", len(out.Broadcasts), others)
		}
		m.Joined(g.time(0), "other")
	}
}

// In addition to the broadcast, a change is sent directly to directPeers
// members, unless it follows another change within directInterval.
func TestSingleChangesAreSentDirectly(t *testing.T) {
	g := newGroup(t, 1, Map)
	m := NewMember(g.stores[0].Options)
	values, _ := m.Open(Map, "test")
	for i := range 10 {
		name := fmt.Sprint("other", i)
		m.Joined(g.time(0), name)
		announcement := &entry{key: name, writer: name, version: 1} // the member shares data
		if err := m.Receive(g.time(0), appendEntry([]byte{kindEntries}, m.directory.id, announcement, 0)); err != nil {
			t.Fatal(err)
		}
	}
	m.Take()
	for i, want := range []int{directPeers, 0, 0, directPeers} {
		if i == 3 { // a pause before the last change
			g.now += directInterval
		}
		if err := m.Put(g.time(0), values, "k", fmt.Sprint(i), 0); err != nil {
			t.Fatal(err)
		}
		if out := m.Take(); len(out.Messages) != want || len(out.Broadcasts) != 1 {
			t.Errorf("change %d: %d messages, want %d; %d broadcasts, want 1", i, len(out.Messages), want, len(out.Broadcasts))
		}
		g.now += directInterval / 2
	}
}

// TestMemoryOfEntries checks that an entry takes at most 200 bytes in addition
// to its key and value.
func TestMemoryOfEntries(t *testing.T) {
	g := newGroup(t, 1, Map)
	s, sp := g.stores[0], g.spaces[0]
	heap := func() uint64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return m.HeapAlloc
	}
	before := heap()
	const entries = 25_000
	for i := range entries {
		if err := s.Put(g.time(0), sp, fmt.Sprintf("%016d", i), "12345678", 0); err != nil {
			t.Fatal(err)
		}
		s.Take()
	}
	const keyAndValue = 16 + 8 // bytes
	perEntry := float64(heap()-before)/entries - keyAndValue
	runtime.KeepAlive(s)
	t.Logf("%.0f bytes per entry besides key and value", perEntry)
	if perEntry > 200 {
		t.Errorf("%.0f bytes per entry besides key and value, want at most 200", perEntry)
	}
}

// A copy of a topic message may arrive minutes after the first one, for example
// from the queue of a member that was unreachable. It must not be delivered
// again.
func TestLateTopicMessage(t *testing.T) {
	g := newGroup(t, 2, Topic)
	writer, reader := g.stores[0], g.stores[1]
	if err := writer.Put(g.time(0), g.spaces[0], MessageKey("m0", 1), "text", 0); err != nil {
		t.Fatal(err)
	}
	msg := writer.Take().Broadcasts[0].Msg[len(Prefix):]
	for i, want := range []int{1, 0, 0} { // changes after each copy
		if err := reader.Receive(g.time(1), msg); err != nil {
			t.Fatal(err)
		}
		if got := len(reader.Take().Changes); got != want {
			t.Errorf("copy %d: %d changes, want %d", i+1, got, want)
		}
		g.advance(3 * time.Minute)
	}
}

// If a message contains the hashes of only some entries, it has the flag
// partial. The reply must then have this flag as well. Otherwise the receiver
// of the reply would assume that it has all entries after this comparison.
func TestReplyToPartialComparison(t *testing.T) {
	g := newGroup(t, 2, Map)
	g.stores[1].Put(g.time(1), g.spaces[1], "key", "value", 0)
	g.stores[1].Take()
	// Member 0 sends the hashes of the first of two buckets.
	g.stores[0].sendHashes(g.spaces[0], "m1", 1, []bool{true, false}, replyWanted|partial)
	g.send(0, 1, g.stores[0].Take().Messages[0].Msg)
	answer := g.stores[1].Take().Messages[0].Msg
	flags := state(answer[len(g.stores[1].header(kindHashes))]) & stateFlags // in the byte after the header
	if flags != reply|partial {
		t.Errorf("the reply has the flags %#x, want %#x", flags, reply|partial)
	}
}

// When two members compare their data, one of them determines the number of
// buckets. If it has few entries, there are few buckets. A single bucket of the
// other member may then have more entries than fit into a message. The
// comparison must still transfer entries.
func TestComparisonOfSmallAndLargeSpace(t *testing.T) {
	longtest.Require(t) // it needs half a million entries
	g := newGroup(t, 2, Map)
	large, smallSpace := g.stores[0], g.spaces[1]
	large.MaxBytes = 1 << 30
	for i := range maxHashes + 1000 {
		if err := large.Put(g.time(0), g.spaces[0], fmt.Sprint(i), "", 0); err != nil {
			t.Fatal(err)
		}
	}
	large.Take() // the broadcasts are lost
	// There is only one bucket (2^0).
	large.sendHashes(g.spaces[0], "m1", 0, []bool{true}, 0)
	g.deliver()
	if smallSpace.count == 0 {
		t.Error("the comparison has transferred nothing")
	}
}

// TestDeletedOnBothSides separates two members for longer than TombstoneTTL. Both delete
// a key, and only one of them has forgotten this when they meet again. They must agree
// directly, and not when the other one forgets it.
func TestDeletedOnBothSides(t *testing.T) {
	for _, ahead := range []time.Duration{0, 2 * time.Hour} {
		g := newGroup(t, 2, Map)
		g.skew[0] = ahead.Microseconds()
		if err := g.stores[1].Put(g.time(1), g.spaces[1], "k", "v", 0); err != nil {
			t.Fatal(err)
		}
		g.deliver()
		g.cut = func(int, int) bool { return true }
		g.stores[0].Delete(g.time(0), g.spaces[0], "k")
		g.deliver()
		g.advance(time.Hour)
		g.stores[1].Delete(g.time(1), g.spaces[1], "k")
		g.deliver()
		g.advance(23*time.Hour + 10*time.Minute)
		g.cut = func(int, int) bool { return false }
		for range 10 {
			g.round()
		}
		g.wantSameEntries("after the members have met")
		g.advance(time.Hour)
		if n := g.spaces[0].Len(); n > 0 {
			t.Errorf("the deletion is remembered for longer than TombstoneTTL")
		}
	}
}
