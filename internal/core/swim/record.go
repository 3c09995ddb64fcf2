package swim

import (
	"math/rand/v2"
	"net/netip"
	"time"
)

// Records. A node remembers members that have failed or left, because other
// nodes may still list them as alive, and because they may return.
const (
	// maxRecords is the maximum number of records. If there are more, one that
	// is out of date is dropped, or else a random one. It suffices for a
	// partition in a cluster of several thousand members.
	maxRecords = 8192
	// maxRecordedName is the maximum length of a name that is recorded. It
	// limits the memory that forged names can take.
	maxRecordedName = 512
	// maxRecordedMeta is the same for metadata. That of this library's members is
	// not longer.
	maxRecordedMeta = 512
	// removalTime is how long the incarnation of a removed member is
	// remembered. After that an outdated claim brings the member back, until its
	// failure is detected again.
	removalTime = time.Hour
	// alarmTime is how long a false alarm counts. A member with a bad link
	// fails again sooner than that.
	alarmTime = 10 * time.Minute
	// backTime is how long messages from the time of a partition may be queued
	// somewhere after its end.
	backTime = time.Minute
)

// record is what this node remembers of a name. It outlives the row in the
// table.
type record struct {
	*Identity          // the latest known one
	incarnation uint32 // the latest known one

	failed   bool    // it was declared dead, and has neither returned nor left
	failedAt instant // when it was declared dead
	crashed  bool    // it has failed, and a member has seen its process end; so it is not behind a partition
	search   search  // valid while failed is true

	untoldDeath uint32 // incarnation of its latest death, until it is told after its return; 0: none

	restartBy instant // until when a restart after its failure is expected, see restart.go

	extraWait time.Duration // for its distance at the time of its failure, see node.extraWait

	former     netip.AddrPort // its address before the latest move
	formerTill instant        // until when outdated claims with that address are expected

	removed   bool    // its row was removed from the table
	removedAt instant // when this has happened

	alarm instant     // until when its latest false alarm counts: it has refuted a suspicion
	back  instant     // until when its dead messages may stem from its latest absence
	rival *rival      // another process that claims the name, or nil
	test  *returnTest // it must pass this test to return, or nil

	at int // position in records.list
}

// expires returns the time at which a record is out of date.
func (r *record) expires(reconcileTimeout time.Duration) instant {
	until := max(r.alarm, r.back, r.formerTill, r.restartBy)
	if r.failed {
		until = max(until, r.failedAt.after(reconcileTimeout))
	}
	if r.removed {
		until = max(until, r.removedAt.after(removalTime))
	}
	return until
}

// search is what this node knows about its pings to one failed member.
type search struct {
	began   instant // the failure, or a later change of our keys
	next    instant // earliest time of the next ping
	answers int     // number of pings that the member has answered

	seq        uint32  // sequence number of the latest ping
	streamed   bool    // a stream ping has ended, so they are allowed for this member
	outcome    Outcome // of the latest stream ping
	outcomeAt  instant // when that ping has ended
	otherSince instant // if outcome is OtherNode, the end of the first ping in a row with that outcome

	split       bool // it failed when this node lost half of the members, so it may be behind a partition
	passive     bool // it runs hashicorp/memberlist, and so does not look for this node
	mayBeForged bool // an attacker may have forged it, with the address of a victim
}

// rival is the latest claim of another process to the name of a member.
type rival struct {
	claim    *claim
	rejected bool    // the member has answered; false: it is being asked
	at       instant // when the member has answered
}

// returnTest is the test of a member that wants to return.
type returnTest struct {
	timer
	claim  *claim // the latest claim that it is alive
	seq    uint32 // sequence number of the latest ping
	score  int    // answers raise it and misses lower it; the member passes at passScore
	missed int    // number of pings without an answer
}

// records are the records of this node.
type records struct {
	byName           map[string]*record
	list             []*record
	failed           int // number of records of failed members
	half             int // number of failed members with which the latest split began
	reconcileTimeout time.Duration

	leftAt      instant // when another member has last left
	givenUpFrom instant // the latest failure whose member was given up after reconcileTimeout
}

// find returns the record of a name, or nil.
func (rs *records) find(name string) *record { return rs.byName[name] }

// update returns the record of a name, with the latest identity and incarnation.
// It adds one if there is none. The record of a name that is too long is not
// stored.
func (rs *records) update(id *Identity, incarnation uint32, now instant, r *rand.Rand) *record {
	x := rs.byName[id.Name]
	if x == nil {
		x = &record{at: len(rs.list)}
		if id.Name != "" && len(id.Name) <= maxRecordedName {
			rs.makeRoom(now, r)
			x.at = len(rs.list)
			rs.byName[id.Name] = x
			rs.list = append(rs.list, x)
		}
	}
	x.Identity, x.incarnation = id, incarnation
	return x
}

// makeRoom drops records if there are too many.
func (rs *records) makeRoom(now instant, r *rand.Rand) {
	if len(rs.list) < maxRecords {
		return
	}
	rs.dropExpired(now)
	if len(rs.list) >= maxRecords {
		i := r.IntN(len(rs.list))
		for rs.list[i].test != nil { // there are at most maxTests of these
			i = (i + 1) % len(rs.list)
		}
		rs.drop(rs.list[i])
	}
}

// dropExpired drops the records that are out of date. It also ends the attempts
// to reconnect after reconcileTimeout.
func (rs *records) dropExpired(now instant) {
	for i := len(rs.list) - 1; i >= 0; i-- {
		x := rs.list[i]
		if x.failed && max(x.failedAt.after(rs.reconcileTimeout), x.restartBy) <= now {
			rs.givenUpFrom = max(rs.givenUpFrom, x.failedAt)
			rs.setFailed(x, false, 0)
		}
		if x.expires(rs.reconcileTimeout) <= now && (x.rival == nil || x.rival.rejected) && x.test == nil {
			rs.drop(x)
		}
	}
}

func (rs *records) drop(x *record) {
	rs.setFailed(x, false, 0)
	last := len(rs.list) - 1
	rs.list[x.at] = rs.list[last]
	rs.list[x.at].at = x.at
	rs.list[last] = nil
	rs.list = rs.list[:last]
	delete(rs.byName, x.Name)
}

// setFailed records whether a member has failed.
func (rs *records) setFailed(x *record, failed bool, now instant) {
	switch stored := rs.byName[x.Name] == x; {
	case stored && failed && !x.failed:
		rs.failed++
	case stored && !failed && x.failed:
		rs.failed--
	}
	x.failed, x.crashed = failed, failed && x.crashed
	if failed {
		x.failedAt, x.search = now, search{began: now}
	}
}
