package replica

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/entries"
	"github.com/memberlist/memberlist/internal/cluster/format"
)

// voting is a group whose map has voters. They are the first members.
type voting struct {
	*group
	voters []string
	isOld  []bool // by member: it knows no floors
}

// intact is the profile of a voter that has all that it has confirmed.
const intact = "intact"

// newVoting returns members that have the keys "live" and "deleted".
func newVoting(t *testing.T, voters, members int, changes ...func(*group)) *voting {
	v := &voting{group: newGroup(t, members, Map, append(changes, withMaxBytes(churnBytes))...), isOld: make([]bool, members)}
	for i := range voters {
		v.voters = append(v.voters, name(i))
	}
	for i := range members {
		v.prepare(i, intact)
	}
	v.rewrite, v.beforeSending = v.hideFloors, v.hideFeature
	v.put(0, "live", "v")
	v.put(0, "deleted", "v")
	v.run(time.Minute)
	return v
}

func (v *voting) prepare(i int, profile string) {
	v.spaces[i].SetOwned(v.voters)
	v.members[i].SetVoting(v.spaces[i], Voting{Lease: time.Second, IsIntact: func(p string) bool { return p == intact }})
	v.members[i].SetProfile(v.time(i), profile)
}

// begin starts a process, and delivers no message yet.
func (v *voting) begin(i int, stored *Restorer, profile string) {
	v.create(i)
	v.prepare(i, profile)
	if stored != nil && v.isOld[i] {
		clear(stored.Floors)
	}
	v.join(i, stored)
}

func (v *voting) resume(i int, stored *Restorer) {
	v.begin(i, stored, intact)
	v.settle(i)
}

// hideFeature corrects the announcement of a member that knows no floors.
func (v *voting) hideFeature(i int) {
	if !v.isOld[i] {
		return
	}
	m := v.members[i]
	if a, _ := m.Announcement(m.Self); a.KnowsFloors {
		a.KnowsFloors = false
		version := m.directory.Find(m.Self).Version + 1
		m.publish(m.directory.Space, &entries.Entry{Key: m.Self, Value: a.Encode(), Writer: m.Self, Version: version, Written: m.now})
	}
}

// hideFloors removes the floors from a message for a member that knows none.
func (v *voting) hideFloors(to int, msg []byte) []byte {
	switch {
	case v.isOld[to] && kindOf(msg) == format.Floor:
		return EmptyMessage()
	case !v.isOld[to] || kindOf(msg) != format.Digests:
		return msg
	}
	decoded, err := format.Decode(msg[len(Prefix):])
	v.must(err)
	for i := range decoded.Digests {
		decoded.Digests[i].Floor = entries.Floor{}
	}
	return format.Encode(&decoded)
}

// await reports whether a ticket is confirmed within some seconds.
func (v *voting) await(i int, ticket *Ticket) bool {
	defer v.members[i].Release(ticket)
	v.run(0)
	for end := v.now + 5*time.Second; ticket.Waiting() != nil && v.now < end; {
		v.run(50 * time.Millisecond)
	}
	return ticket.IsConfirmed()
}

// fetch gets the entries of another member, as the next owner of a shard does.
func (v *voting) fetch(i, from int) bool {
	return v.members[i].MapsDigest(name(from)) == v.members[from].MapsDigest(name(i)) ||
		v.await(from, v.members[from].Deliver(v.time(from), name(i)))
}

// evictWithout stops a member, deletes a key that it has, and evicts the tombstone.
func (v *voting) evictWithout(i int) *Restorer {
	v.t.Helper()
	stored := v.stop(i)
	v.delete(0, "deleted")
	v.must(v.churn(0, fillTime))
	if e := v.spaces[0].Find("deleted"); e != nil {
		v.t.Fatalf("the key still has the entry %+v", e)
	}
	return stored
}

// onlyAttempts ends the anti-entropy of the map. The attempts of handovers remain.
func onlyAttempts(_, _ int, msg []byte) bool {
	decoded, _ := format.Decode(msg[len(Prefix):])
	return decoded.Kind == format.Buckets && decoded.Token == 0 && decoded.Space.ID != directoryRef.ID
}

func TestMajorityEvictsWithoutAbsentVoter(t *testing.T) {
	for _, isOld := range []bool{false, true} {
		v := newVoting(t, 3, 3)
		stored := v.evictWithout(2)
		if _, warns := v.members[0].Forecast(); warns {
			t.Error("the member expects a full store")
		}
		v.stop(0)
		v.resume(1, v.stop(1))
		v.isOld[2], v.lose = isOld, onlyAttempts
		v.begin(2, stored, intact)
		v.run(0)
		if !v.fetch(2, 1) {
			t.Fatalf("old %v: the fetch does not end", isOld)
		}
		v.want("deleted", "")
		v.want("live", "v")
		if !isOld && v.spaces[2].Floor() != v.spaces[1].Floor() {
			t.Errorf("the floors are %v and %v", v.spaces[2].Floor(), v.spaces[1].Floor())
		}
	}
}

func TestFloorStaysUnusedWhileNobodyHoldsTombstones(t *testing.T) {
	v := newVoting(t, 3, 3)
	v.must(v.churn(0, fillTime))
	stored := v.leave(2)
	v.must(v.churn(0, time.Minute))
	v.resume(2, stored)
	v.must(v.churn(0, fillTime/3))
	if floor := v.spaces[0].Floor(); floor.UpTo != 0 {
		t.Errorf("a restart has raised the floor to %v", floor)
	}
}

func TestWhoMayNotRaiseTheFloor(t *testing.T) {
	for name, fault := range map[string]func(*voting){
		"a minority":                     func(v *voting) { v.stop(1) },
		"a voter has lost its data":      func(v *voting) { v.begin(1, nil, "") },
		"a voter knows no floors":        func(v *voting) { v.isOld[1] = true },
		"a listed voter gets no entries": func(v *voting) { v.resume(2, nil); v.lose = func(_, to int, _ []byte) bool { return to == 2 } },
	} {
		v := newVoting(t, 3, 3)
		v.stop(2)
		fault(v)
		if err := v.churn(0, fillTime); !errors.Is(err, ErrFull) || v.spaces[0].Floor().UpTo != 0 {
			t.Errorf("%s: got %v and the floor %v", name, err, v.spaces[0].Floor())
		}
	}
}

// The voter that reaches both others evicts for all.
func TestFloorPassesBrokenLink(t *testing.T) {
	v := newVoting(t, 3, 4)
	v.stop(3)
	v.put(1, "written", "v")
	v.lose = func(from, to int, _ []byte) bool { return from+to == 2 }
	v.must(v.churn(0, fillTime))
	v.run(5 * time.Minute)
	for i, m := range v.members[:3] {
		if v.spaces[i].Floor().UpTo == 0 || len(m.floors.busy) > 0 {
			t.Errorf("m%d has the floor %v, and still works on %d maps", i, v.spaces[i].Floor(), len(m.floors.busy))
		}
	}
}

// Only m1 and the absent voter have the value, and anti-entropy does not bring it.
func TestFloorSparesValueOfOtherVoter(t *testing.T) {
	v := newVoting(t, 3, 3)
	v.lose = func(from, to int, msg []byte) bool { return to == 0 }
	v.put(2, "missed", "v")
	v.await(2, v.members[2].ConfirmMapBy(v.time(2), v.spaces[2], v.voters))
	v.lose = func(from, to int, msg []byte) bool {
		return onlyAttempts(from, to, msg) || kindOf(msg) == format.Broadcast && to == 0
	}
	stored := v.evictWithout(2)
	v.lose = nil
	v.resume(2, stored)
	v.run(time.Minute)
	v.want("missed", "v")
}

// Two voters lose their disks, and found the map anew.
func TestFloorSparesEarlierHistory(t *testing.T) {
	v := newVoting(t, 3, 4)
	stored := v.stop(2)
	v.stop(0)
	v.stop(1)
	v.stop(3)
	for _, i := range []int{0, 1, 3} {
		v.resume(i, nil)
	}
	v.stop(3)
	v.must(v.churn(0, fillTime))
	v.resume(2, stored)
	v.run(time.Minute)
	v.want("live", "v")
}

func TestFloorSparesValuesThatExpiredByWrongClock(t *testing.T) {
	v := newVoting(t, 3, 3)
	for i := range 95 {
		v.putTTL(0, fmt.Sprint("key", i), "v", time.Hour)
	}
	v.evictWithout(2)
	stored := v.stop(1)
	v.skew[1] = 5 * time.Hour
	v.partition(0, 1)
	v.resume(1, stored)
	v.put(1, "large", string(make([]byte, churnBytes-v.members[1].Used()-1000)))
	v.partition()
	v.run(time.Minute)
	for i := range 95 {
		v.want(fmt.Sprint("key", i), "v")
	}
}

// A tombstone has replaced a value from a clock that was a year ahead.
func TestFloorStaysBehindTheClock(t *testing.T) {
	v := newVoting(t, 3, 3, func(g *group) { g.skew[2] = 365 * 24 * time.Hour })
	v.put(2, "ahead", "v")
	v.run(time.Minute)
	v.delete(0, "ahead")
	v.evictWithout(2)
	if floor := v.spaces[0].Floor(); floor.UpTo > v.time(0).Wall {
		t.Errorf("the floor is %v at the time %d", floor, v.time(0).Wall)
	}
}

func TestTornWriteKeepsTombstoneOrFloor(t *testing.T) {
	v := newVoting(t, 3, 3)
	v.stop(2)
	v.delete(0, "deleted")
	file := v.members[0].Unsaved(v.time(0)).Records
	complete := len(file)
	v.must(v.churn(0, fillTime))
	file = append(file, v.members[0].Unsaved(v.time(0)).Records...)
	for n, id := complete, v.spaces[0].ID; n <= len(file); n++ {
		if r := v.read(file[:n]); r.Maps[id].Entries["deleted"] == nil && r.Floors[id] != v.spaces[0].Floor() {
			t.Errorf("%d of %d records have neither", n, len(file))
		}
	}
}

func TestRecordsNeedFloorsWhileVoterIsLeftOut(t *testing.T) {
	v := newVoting(t, 3, 4)
	want := func(when string, needed bool) {
		t.Helper()
		for i := range 2 {
			if got := v.members[i].Unsaved(v.time(i)).NeedsFloors; got != needed {
				t.Errorf("%s, NeedsFloors of m%d is %v", when, i, got)
			}
		}
	}
	v.evictWithout(3)
	want("without a member that is no voter", false)
	v.put(0, "deleted", "v")
	stored := v.evictWithout(2)
	want("without a voter", true)
	own := v.stop(0)
	own.NeedsFloors = true
	v.resume(0, own)
	v.run(5 * time.Minute)
	want("after a restart", true)
	v.resume(2, stored)
	v.run(3 * time.Minute)
	want("after the voter's return", false)
}

// The second stale voter sends its value while the first one's attempt is in progress.
func TestDisturbedAttemptIsRetried(t *testing.T) {
	v := newVoting(t, 3, 3)
	stale := broadcast(v.spaces[0].Ref, v.spaces[0].Find("deleted"))
	v.evictWithout(2)
	v.stop(1)
	isSent := false
	v.lose = func(from, to int, msg []byte) bool {
		if kindOf(msg) == format.Floor && !isSent {
			isSent = true
			v.must(v.members[2].Receive(v.time(2), stale[len(Prefix):]))
		}
		return onlyAttempts(from, to, msg) || kindOf(msg) == format.Broadcast && isSent
	}
	v.begin(2, nil, "")
	v.run(0)
	if !v.fetch(2, 0) || !isSent {
		t.Fatal("the fetch does not end with a floor")
	}
	v.want("deleted", "")
}

// A stream repeats a receipt, so the sender misses the loss of a message.
func TestFloorNeedsAllEntries(t *testing.T) {
	v := newVoting(t, 3, 3)
	v.evictWithout(2)
	v.stop(1)
	isLost := false
	v.lose = onlyAttempts
	v.rewrite = func(to int, msg []byte) []byte {
		decoded, _ := format.Decode(msg[len(Prefix):])
		if decoded.Kind != format.Requested || decoded.Token == 0 || isLost {
			return msg
		}
		isLost = true
		v.members[to].send(format.Message{Kind: format.Receipt, Route: decoded.Back()})
		return EmptyMessage()
	}
	v.begin(2, nil, "")
	v.run(0)
	v.fetch(2, 0)
	v.lose = nil
	v.run(time.Minute)
	v.want("live", "v")
}

func TestDeletedValuesOfReturningVoterTakeNoRoom(t *testing.T) {
	v := newVoting(t, 3, 3)
	v.fill(0, 100, "v")
	v.run(time.Minute)
	stored := v.stop(2)
	for i := range 100 {
		v.delete(0, fmt.Sprint("key", i))
	}
	v.run(3 * time.Minute)
	v.must(v.churn(0, fillTime))
	before := v.members[0].Used()
	v.resume(2, stored)
	v.run(5 * time.Second)
	if grown := v.members[0].Used() - before; grown > 1000 || v.spaces[2].Len() != 2 {
		t.Errorf("the store has grown by %d bytes, and the voter has %d keys", grown, v.spaces[2].Len())
	}
	v.run(3 * time.Minute)
	v.wantEqual()
}
