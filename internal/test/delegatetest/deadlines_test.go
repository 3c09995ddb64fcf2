package delegatetest

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/memberlisttest"
)

// deadlines are keys that expire. With the trait "TTL", a message has the remaining time.
// With "sweeps", expired keys stay visible until the next sweep. With "brief", they last
// a second instead of 30. With "throttled", a merge waits if it directly follows a change.
// With a limit, a merge waits for a token.
type deadlines struct {
	traits
	limit  rateLimit
	outbox memberlist.Outbox

	mu      sync.Mutex
	until   map[string]int64
	changed time.Time
	full    time.Time // when the token bucket is full again
}

// A rateLimit is a token bucket for merges. The zero value is no limit.
type rateLimit struct {
	burst      int
	refill     time.Duration // of one token
	onlyStates bool          // messages need no token
}

func expiring(names ...string) starter { return limited(rateLimit{}, names...) }

func limited(limit rateLimit, names ...string) starter {
	return func(t *testing.T, conf *memberlist.Config) memberlisttest.Replica {
		d := &deadlines{traits: names, limit: limit, until: map[string]int64{}}
		conf.Delegate, conf.Outbox = d, &d.outbox
		ttl := 30 * time.Second
		if d.has("brief") {
			ttl = time.Second
		}
		write := func(r *rand.Rand) error {
			d.merge(encode(map[string]int64{fmt.Sprint(r.IntN(100)): time.Now().Add(ttl).UnixNano() - d.origin()}))
			return nil
		}
		read := func() string { return string(d.LocalState(false)) }
		if d.has("sweeps") {
			read = d.readAll
			every(ttl/3, d.sweep)
		}
		if d.has("LocalState sweeps") {
			read = d.readAll
		}
		return memberlisttest.Replica{List: create(t, conf), Write: write, Read: read}
	}
}

func (d *deadlines) readAll() string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return fmt.Sprint(d.until)
}

func (d *deadlines) sweep() {
	d.mu.Lock()
	defer d.mu.Unlock()
	maps.DeleteFunc(d.until, func(_ string, until int64) bool { return until <= time.Now().UnixNano() })
}

// origin returns the time from which the numbers in a message count.
func (d *deadlines) origin() int64 {
	if d.has("TTL") {
		return time.Now().UnixNano()
	}
	return 0
}

func (d *deadlines) receive(msg []byte, needsToken bool) {
	var delay time.Duration
	switch {
	case d.has("merges later") || d.has("throttled") && d.hasJustChanged():
		delay = 50 * time.Millisecond
	case needsToken && !d.takeToken():
		delay = d.limit.refill
	default:
		d.merge(msg)
		return
	}
	time.AfterFunc(delay, func() { d.merge(msg) })
}

func (d *deadlines) takeToken() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	used := max(time.Until(d.full), 0) + d.limit.refill
	if used > time.Duration(d.limit.burst)*d.limit.refill {
		return false
	}
	d.full = time.Now().Add(used)
	return true
}

func (d *deadlines) hasJustChanged() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return time.Since(d.changed) < 5*time.Millisecond
}

func (d *deadlines) merge(msg []byte) {
	d.mu.Lock()
	defer d.mu.Unlock()
	var all map[string]int64
	_ = json.Unmarshal(msg, &all)
	for key, n := range all {
		if until := d.origin() + n; until > max(d.until[key], time.Now().UnixNano()) {
			d.until[key], d.changed = until, time.Now()
			d.outbox.Forward(key, encode(map[string]int64{key: n}))
		}
	}
}

func (d *deadlines) LocalState(bool) []byte {
	if d.has("LocalState sweeps") {
		d.sweep()
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	state := map[string]int64{}
	for key, until := range d.until {
		if until > time.Now().UnixNano() {
			state[key] = until - d.origin()
		}
	}
	return encode(state)
}

func (d *deadlines) NotifyMsg(msg []byte)                  { d.receive(msg, !d.limit.onlyStates) }
func (d *deadlines) MergeRemoteState(state []byte, _ bool) { d.receive(state, true) }
func (d *deadlines) NodeMeta(int) []byte                   { return nil }
func (d *deadlines) GetBroadcasts(int, int) [][]byte       { return nil }
