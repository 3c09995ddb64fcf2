package replica

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/test/longtest"
)

// absences is a cluster of which member 0 is absent at times. All members share the
// same map.
type absences struct {
	t       *testing.T
	rand    *rand.Rand
	now     time.Duration
	absent  bool         // member 0 reaches no other member
	stopped bool         // member 0 does not run
	only    bool         // the others do not run
	down    map[int]bool // further members that do not run
	members []*Member
	spaces  []*Space
}

func newAbsences(t *testing.T, members int, seed uint64) *absences {
	c := &absences{t: t, rand: rand.New(rand.NewPCG(seed, 1)), members: make([]*Member, members), spaces: make([]*Space, members)}
	for i := range members {
		c.start(i, nil)
	}
	c.meet()
	c.run(time.Minute, time.Second)
	return c
}

// create creates a new process of a member that has not started.
func (c *absences) create(i int) *Member {
	m := NewMember(Options{
		Self: fmt.Sprint("m", i), MaxBytes: 64 << 20, TombstoneTTL: 24 * time.Hour, MaxBroadcast: 900, Rand: c.rand, Persistent: true,
	})
	c.members[i] = m
	m.begin(c.time())
	c.spaces[i], _ = m.Open(Map, "test")
	return m
}

// start starts a new process of a member. It restores the stored data, if there is
// any.
func (c *absences) start(i int, stored *Restorer) {
	m := c.create(i)
	if stored != nil {
		m.Restore(c.time(), stored)
	}
	m.Joined(c.time(), m.Self)
	m.Start(c.time())
	m.Settle(c.time())
}

// stored returns what a member has stored on its disk.
func (c *absences) stored(i int) *Restorer {
	r := new(Restorer)
	for record := range c.members[i].All(c.time()) {
		if err := r.Add(record); err != nil {
			c.t.Fatal(err)
		}
	}
	return r
}

func (c *absences) time() Time {
	return Time{Now: c.now, Wall: uint64(1_700_000_000_000_000 + c.now.Microseconds())}
}

// meet makes all members know each other.
func (c *absences) meet() {
	c.absent = false
	for _, m := range c.members {
		for _, other := range c.members {
			m.Joined(c.time(), other.Self)
		}
	}
}

// leave separates member 0 from the others.
func (c *absences) leave() {
	c.absent = true
	for _, m := range c.members[1:] {
		m.Left("m0")
		c.members[0].Left(m.Self)
	}
}

// run advances the time by d, and calls Tick at intervals.
func (c *absences) run(d, interval time.Duration) {
	for end := c.now + d; c.now < end; {
		c.now += interval
		for i, m := range c.members {
			if i == 0 && !c.stopped || i > 0 && !c.only {
				m.Tick(c.time())
			}
		}
		for c.deliver() {
		}
	}
}

// deliver delivers the messages that the members have sent. It returns false if there
// are none.
func (c *absences) deliver() (sent bool) {
	for i, m := range c.members {
		out := m.Take()
		for j, other := range c.members {
			if i == j || c.absent && (i == 0 || j == 0) || c.down[i] || c.down[j] {
				continue
			}
			for _, b := range out.Broadcasts {
				c.send(other, b.Msg)
			}
			for _, x := range out.Messages {
				if x.To == other.Self {
					c.send(other, x.Msg)
				}
			}
		}
		sent = sent || len(out.Broadcasts)+len(out.Messages) > 0
	}
	return sent
}

func (c *absences) send(to *Member, msg []byte) {
	if err := to.Receive(c.time(), bytes.TrimPrefix(msg, []byte(Prefix))); err != nil {
		c.t.Fatal(err)
	}
}

// TestAbsences separates a member from the others for up to 40 hours, several times.
// Meanwhile it runs, is restarted, or is stopped at the beginning or later. All members change and delete keys.
// Afterwards, each member must have all that were written, and none that was deleted.
func TestAbsences(t *testing.T) {
	for seed := range uint64(longtest.Pick(5, 200)) {
		c := newAbsences(t, 2+int(seed%2), seed)
		want := make(map[string]bool) // whether a key exists
		put := func(i int, key string) {
			if err := c.members[i].Put(c.time(), c.spaces[i], key, "v", 0); err != nil {
				t.Fatal(err)
			}
			want[key] = true
		}
		for step := range 4 {
			for i := range c.members {
				put(i, fmt.Sprint("together ", step, " by m", i))
			}
			c.run(2*time.Minute, time.Second)
			stored, kind := c.stored(0), c.rand.IntN(4)
			c.leave()
			c.run(time.Minute, time.Second)
			put(1, fmt.Sprint("without m0 ", step))
			// If each of two members was alone, nobody knows which one is outdated,
			// so deleted keys may return.
			if len(c.members) > 2 || kind >= 2 {
				for key := range want {
					if Hash(key+fmt.Sprint(seed, step))%3 == 0 {
						c.members[1].Delete(c.time(), c.spaces[1], key)
						want[key] = false
					}
				}
			}
			switch kind {
			case 0:
				put(0, fmt.Sprint("by m0 alone ", step))
				c.run(c.hours(40), time.Minute)
			case 1:
				for k := range 3 {
					put(0, fmt.Sprint("by m0 alone ", step, k))
					c.run(c.hours(15), time.Minute)
					c.start(0, c.stored(0))
				}
			case 2, 3:
				if kind == 3 {
					put(0, fmt.Sprint("by m0 alone ", step))
					c.run(time.Minute, time.Second)
					stored = c.stored(0)
				}
				c.stopped = true
				c.run(c.hours(40), time.Minute)
				c.stopped = false
				c.start(0, stored)
			}
			c.meet()
			c.run(3*time.Minute, time.Second)
		}
		for key, exists := range want {
			for i, sp := range c.spaces {
				if _, ok := sp.Get(key); ok != exists {
					t.Errorf("seed %d: m%d has the key %q: %v, want %v", seed, i, key, ok, exists)
				}
			}
		}
	}
}

// hours returns a random duration.
func (c *absences) hours(limit int) time.Duration {
	return time.Duration(c.rand.IntN(limit*60)) * time.Minute
}

// TestValueAfterOutage deletes a key while member 0 is stopped, and then stops the
// other member as well. Member 0 starts alone and writes the key again. This value is
// newer than the deletion, so it must remain, until the other member deletes it.
func TestValueAfterOutage(t *testing.T) {
	for _, pause := range []time.Duration{10 * time.Second, time.Minute, 5 * time.Hour} {
		for restarts := range 3 {
			for _, skew := range []time.Duration{-time.Hour, 0, time.Hour} {
				c := newAbsences(t, 2, 1)
				put := func(value string) {
					if err := c.members[0].Put(c.time(), c.spaces[0], "key", value, 0); err != nil {
						t.Fatal(err)
					}
				}
				put("old")
				c.run(2*time.Minute, time.Second)
				stored := c.stored(0)
				c.leave()
				c.stopped = true
				c.run(time.Minute, time.Second)
				at := c.time()
				at.Wall += uint64(skew.Microseconds())
				c.members[1].Delete(at, c.spaces[1], "key")
				c.run(time.Minute, time.Second)
				other := c.stored(1)
				c.now += pause
				c.stopped = false
				c.only = true
				c.start(0, stored)
				c.run(time.Second, time.Second)
				put("new")
				for range restarts {
					c.run(pause, min(pause, time.Minute))
					c.start(0, c.stored(0))
				}
				c.run(pause, min(pause, time.Minute))
				c.only = false
				c.start(1, other)
				c.meet()
				c.run(time.Minute, time.Second)
				for i, sp := range c.spaces {
					if v, _ := sp.Get("key"); v.Data != "new" {
						t.Errorf("pause %v, %d restarts, skew %v: member %d has %q", pause, restarts, skew, i, v.Data)
					}
				}
				stored = c.stored(0)
				c.leave()
				c.stopped = true
				c.run(time.Minute, time.Second)
				c.members[1].Delete(c.time(), c.spaces[1], "key")
				c.run(time.Minute, time.Second)
				c.stopped = false
				c.start(0, stored)
				c.meet()
				c.run(time.Minute, time.Second)
				for i, sp := range c.spaces {
					if _, ok := sp.Get("key"); ok {
						t.Errorf("pause %v, %d restarts, skew %v: member %d has the deleted value", pause, restarts, skew, i)
					}
				}
			}
		}
	}
}

// TestOnlyKeyIsDeleted deletes the only key of a map while a member is stopped for
// longer than TombstoneTTL. The key must not return with that member.
func TestOnlyKeyIsDeleted(t *testing.T) {
	for _, members := range []int{2, 3} {
		for _, restart := range []string{"never", "early", "late"} {
			c := newAbsences(t, members, 1)
			if err := c.members[0].Put(c.time(), c.spaces[0], "key", "value", 0); err != nil {
				t.Fatal(err)
			}
			c.run(2*time.Minute, time.Second)
			stored := c.stored(0)
			c.leave()
			c.stopped = true
			c.members[1].Delete(c.time(), c.spaces[1], "key")
			c.run(time.Minute, time.Second)
			if restart == "early" {
				c.start(1, c.stored(1))
			}
			c.run(30*time.Hour, time.Minute)
			if restart == "late" {
				c.start(1, c.stored(1))
			}
			c.stopped = false
			c.start(0, stored)
			c.meet()
			c.run(3*time.Minute, time.Second)
			for i, sp := range c.spaces {
				if _, ok := sp.Get("key"); ok {
					t.Errorf("%d members, restarted: %s: member %d has the deleted key", members, restart, i)
				}
			}
		}
	}
}

// TestFirstMemberForgetsDeletion stops all members. The first one that starts deletes a
// key, and has just forgotten this when the other one returns. They must agree.
func TestFirstMemberForgetsDeletion(t *testing.T) {
	c := newAbsences(t, 2, 1)
	if err := c.members[0].Put(c.time(), c.spaces[0], "key", "value", 0); err != nil {
		t.Fatal(err)
	}
	c.run(2*time.Minute, time.Second)
	other := c.stored(1)
	c.only = true
	c.start(0, c.stored(0))
	c.members[0].Delete(c.time(), c.spaces[0], "key")
	c.run(25*time.Hour, time.Minute)
	c.only = false
	c.start(1, other)
	c.meet()
	c.run(time.Minute, time.Second)
	if a, b := c.spaces[0].Digest(), c.spaces[1].Digest(); a != b {
		t.Errorf("the digests are %x and %x, with %d and %d entries", a, b, c.spaces[0].Len(), c.spaces[1].Len())
	}
}

// TestDeletedBeforeUpgrade upgrades the members while one of them is stopped for longer
// than TombstoneTTL. Their files do not say which deletions they had forgotten. The keys
// must not return.
func TestDeletedBeforeUpgrade(t *testing.T) {
	c := newAbsences(t, 3, 1)
	for _, key := range []string{"deleted", "kept"} {
		if err := c.members[0].Put(c.time(), c.spaces[0], key, "value", 0); err != nil {
			t.Fatal(err)
		}
	}
	c.run(2*time.Minute, time.Second)
	stored := []*Restorer{c.stored(0)}
	c.leave()
	c.stopped = true
	c.members[1].Delete(c.time(), c.spaces[1], "deleted")
	c.run(30*time.Hour, time.Minute)
	c.stopped = false
	stored = append(stored, c.stored(1), c.stored(2))
	for i, r := range stored {
		for _, e := range r.spaces[originID].entries {
			in := &reader{b: []byte(e.value)}
			for range 3 { // an earlier version has stored only these numbers
				in.uvarint()
			}
			e.value = e.value[:len(e.value)-len(in.b)]
		}
		c.start(i, r)
	}
	c.meet()
	c.run(3*time.Minute, time.Second)
	for i, sp := range c.spaces {
		for key, want := range map[string]bool{"deleted": false, "kept": true} {
			if _, ok := sp.Get(key); ok != want {
				t.Errorf("member %d has the key %q: %v, want %v", i, key, ok, want)
			}
		}
	}
}

// TestEarlyChangeIsDeleted changes a map that a member has just opened, and deletes the
// key while the member is stopped. The others have seen the change, so the key must not
// return.
func TestEarlyChangeIsDeleted(t *testing.T) {
	c := newAbsences(t, 2, 1)
	other, _ := c.members[1].Open(Map, "late")
	c.members[1].Announce(c.time())
	for c.deliver() {
	}
	sp, _ := c.members[0].Open(Map, "late")
	sp.Opened(c.time())
	if err := c.members[0].Put(c.time(), sp, "key", "value", 0); err != nil {
		t.Fatal(err)
	}
	if e := sp.find("key"); !e.early {
		t.Fatal("the change is not early")
	}
	c.members[0].Request(c.time(), sp)
	for c.deliver() {
	}
	stored := c.stored(0)
	c.leave()
	c.stopped = true
	c.run(time.Second, time.Second)
	c.members[1].Delete(c.time(), other, "key")
	c.run(time.Minute, time.Second)
	c.stopped = false
	m := c.create(0)
	m.Restore(c.time(), stored)
	c.meet()
	m.Start(c.time())
	c.run(time.Minute, time.Second)
	if v, ok := other.Get("key"); ok {
		t.Errorf("the deleted value %q has returned", v.Data)
	}
}

// TestChangeOfFirstMember stops both members. The first one that starts changes a key, and
// is stopped shortly after the other one has joined. That one is restarted and changes the
// key again. It has seen the earlier value, so its own must remain.
func TestChangeOfFirstMember(t *testing.T) {
	c := newAbsences(t, 2, 1)
	put := func(i int, value string) {
		t.Helper()
		if err := c.members[i].Put(c.time(), c.spaces[i], "key", value, 0); err != nil {
			t.Fatal(err)
		}
	}
	put(0, "old")
	c.run(2*time.Minute, time.Second)
	other := c.stored(1)
	c.only = true
	c.start(0, c.stored(0))
	c.run(time.Minute, time.Second)
	put(0, "first")
	c.run(time.Minute, time.Second)
	c.only = false
	c.start(1, other)
	c.meet()
	c.members[1].RequestMissing(c.time())
	c.run(100*time.Millisecond, 10*time.Millisecond)
	first := c.stored(0)
	c.stopped = true
	c.leave()
	c.start(1, c.stored(1))
	c.run(time.Minute, time.Second)
	if v, _ := c.spaces[1].Get("key"); v.Data != "first" {
		t.Fatalf("the second member has %q", v.Data)
	}
	put(1, "second")
	c.run(time.Minute, time.Second)
	c.stopped = false
	c.start(0, first)
	c.meet()
	c.run(time.Minute, time.Second)
	for i, sp := range c.spaces {
		if v, _ := sp.Get("key"); v.Data != "second" {
			t.Errorf("member %d has %q", i, v.Data)
		}
	}
}

// TestChangeOfSecondMember stops both members. The first one that starts changes a key. The
// other one, whose clock is 2 seconds behind, receives this value and replaces it at once.
func TestChangeOfSecondMember(t *testing.T) {
	c := newAbsences(t, 2, 1)
	put := func(i int, value string, at Time) {
		t.Helper()
		if err := c.members[i].Put(at, c.spaces[i], "key", value, 0); err != nil {
			t.Fatal(err)
		}
	}
	put(0, "old", c.time())
	c.run(2*time.Minute, time.Second)
	other := c.stored(1)
	c.only = true
	c.start(0, c.stored(0))
	c.run(time.Minute, time.Second)
	put(0, "first", c.time())
	c.run(time.Second, time.Second)
	c.only = false
	m := c.create(1)
	m.Restore(c.time(), other)
	c.meet()
	m.Start(c.time())
	m.RequestMissing(c.time())
	for !c.spaces[1].synced {
		c.deliver()
	}
	behind := c.time()
	behind.Wall -= 2_000_000
	put(1, "second", behind)
	c.run(time.Minute, time.Second)
	for i, sp := range c.spaces {
		if v, _ := sp.Get("key"); v.Data != "second" {
			t.Errorf("member %d has %q", i, v.Data)
		}
	}
}

// TestDefaultAfterOutage stops both members after a key was deleted. The first one that
// starts writes the key. The other one writes a default value before it starts, or while it
// does not have the data yet. This must not replace the value of the first one.
func TestDefaultAfterOutage(t *testing.T) {
	for _, restored := range []bool{false, true} {
		for _, old := range []string{"", "old"} {
			c := newAbsences(t, 2, 1)
			put := func(i int, value string) {
				t.Helper()
				if err := c.members[i].Put(c.time(), c.spaces[i], "key", value, 0); err != nil {
					t.Fatal(err)
				}
			}
			put(0, "old")
			if old == "" {
				c.members[0].Delete(c.time(), c.spaces[0], "key")
			}
			c.run(2*time.Minute, time.Second)
			other := c.stored(1)
			c.only = true
			c.start(0, c.stored(0))
			c.run(time.Minute, time.Second)
			put(0, "first")
			c.run(time.Minute, time.Second)
			c.only = false
			m := c.create(1)
			if restored {
				m.Restore(c.time(), other)
			}
			put(1, "default")
			if !restored {
				m.Restore(c.time(), other)
			}
			c.meet()
			m.Start(c.time())
			c.run(time.Minute, time.Second)
			for i, sp := range c.spaces {
				if v, _ := sp.Get("key"); v.Data != "first" {
					t.Errorf("before %q, restored first: %v: member %d has %q", old, restored, i, v.Data)
				}
			}
		}
	}
}

// TestLastMemberReturns stops all members. The last one deletes a key before it stops, and
// returns after the others. One of these has written the key meanwhile. This value is
// newer than the deletion, so it must remain.
func TestLastMemberReturns(t *testing.T) {
	for _, pause := range []time.Duration{time.Minute, 5 * time.Hour} {
		c := newAbsences(t, 3, 1)
		if err := c.members[0].Put(c.time(), c.spaces[0], "key", "old", 0); err != nil {
			t.Fatal(err)
		}
		c.run(2*time.Minute, time.Second)
		stored := []*Restorer{c.stored(0), c.stored(1)}
		c.now += time.Second
		c.members[2].Delete(c.time(), c.spaces[2], "key")
		stored = append(stored, c.stored(2))
		c.now += pause
		members, spaces := c.members, c.spaces
		for i := range members {
			c.members, c.spaces = members[:i+1], spaces[:i+1] // the others are stopped
			c.start(i, stored[i])
			c.meet()
			c.run(time.Second, time.Second)
			if i == 0 {
				if err := c.members[0].Put(c.time(), c.spaces[0], "key", "new", 0); err != nil {
					t.Fatal(err)
				}
			}
			c.run(pause, time.Second)
		}
		for i, sp := range c.spaces {
			if v, _ := sp.Get("key"); v.Data != "new" {
				t.Errorf("pause %v: member %d has %q", pause, i, v.Data)
			}
		}
	}
}
