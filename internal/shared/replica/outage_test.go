package replica

import (
	"fmt"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/test/longtest"
)

// TestRandomOutages stops and starts members at random. Those that run change and delete
// keys. Afterwards all members must agree. The last change of a key must remain, if the
// writer of each change knew the one before, and no deletion was forgotten meanwhile.
func TestRandomOutages(t *testing.T) {
	const unclear = "?" // a member has changed the key without knowing its latest value
	for seed := range uint64(longtest.Pick(40, 10_000)) {
		o := newOutages(t, 2+int(seed%3), seed)
		want := make(map[string]string)
		history, longest := "", 120*time.Second
		if seed%2 == 1 {
			longest = 2 * time.Hour // deletions are forgotten after an hour
		}
		for step := range 30 {
			i, key, value := o.rand.IntN(len(o.members)), fmt.Sprint("k", o.rand.IntN(5)), fmt.Sprint("v", step)
			switch action := o.rand.IntN(10); {
			case action < 3:
				history += fmt.Sprintf("%v: m%d stops or starts\n", o.now, i)
				o.toggle(i)
			case action < 5:
				pause := time.Duration(o.rand.IntN(120)) * longest / 120
				history += fmt.Sprintf("%v: pause of %v\n", o.now, pause)
				o.run(pause, longest/240)
			case !o.down[i]:
				old, exists := o.spaces[i].Get(key)
				if exists && action == 5 {
					value = ""
					o.members[i].Delete(o.time(), o.spaces[i], key)
				} else if err := o.members[i].Put(o.time(), o.spaces[i], key, value, 0); err != nil {
					t.Fatal(err)
				}
				history += fmt.Sprintf("%v: m%d changes %s from %q to %q\n", o.now, i, key, old.Data, value)
				if old.Data != want[key] || o.spaces[i].find(key).version < minVersion {
					value = unclear
				}
				want[key] = value
				o.run(time.Second, 100*time.Millisecond)
			}
		}
		for i := range o.members {
			if o.down[i] {
				o.toggle(i)
			}
		}
		o.run(3*time.Minute, time.Second)
		for i, sp := range o.spaces {
			if sp.Digest() != o.spaces[0].Digest() {
				t.Errorf("seed %d: m%d and m0 differ\n%s", seed, i, history)
			}
			for key, value := range want {
				if v, _ := sp.Get(key); v.Data != value && value != unclear && longest < time.Hour {
					t.Errorf("seed %d: m%d has %s=%q, want %q\n%s", seed, i, key, v.Data, value, history)
				}
			}
		}
	}
}

// outages is a cluster whose members are stopped at times.
type outages struct {
	*absences
	stored map[int]*Restorer // of the members that are stopped
}

func newOutages(t *testing.T, members int, seed uint64) *outages {
	o := &outages{absences: newAbsences(t, members, seed), stored: make(map[int]*Restorer)}
	o.down = make(map[int]bool)
	for _, m := range o.members {
		m.TombstoneTTL = time.Hour
	}
	return o
}

// toggle stops a member, or starts it with the data that it has stored.
func (o *outages) toggle(i int) {
	if !o.down[i] {
		o.stored[i], o.down[i] = o.absences.stored(i), true
		for j, other := range o.members {
			if !o.down[j] {
				other.Left(o.members[i].Self)
			}
		}
		return
	}
	delete(o.down, i)
	m := o.create(i)
	m.TombstoneTTL = time.Hour
	m.Restore(o.time(), o.stored[i])
	m.Start(o.time())
	for j, other := range o.members {
		if !o.down[j] {
			other.Joined(o.time(), m.Self)
			m.Joined(o.time(), other.Self)
		}
	}
	m.RequestMissing(o.time())
	o.run(time.Second, 50*time.Millisecond)
	m.Settle(o.time())
}

// run advances the time by d, and calls Tick at intervals.
func (o *outages) run(d, interval time.Duration) {
	for end := o.now + d; o.now < end; {
		o.now += interval
		for i, m := range o.members {
			if !o.down[i] {
				m.Tick(o.time())
			}
		}
		for o.deliver() {
		}
	}
}
