package replica

// This file requests and sends the entries that a comparison has found.

import (
	"encoding/binary"
	"iter"
	"slices"
	"time"

	"github.com/memberlist/memberlist/internal/shared/entries"
)

const (
	// maxBatch is the size in bytes at which a message with entries is sent.
	// Further entries are sent in another message.
	maxBatch = 128 << 10
	// If this member lacks more than largePull entries, it requests them from
	// one member at a time, so that they are not sent several times.
	largePull = 256
	// pullTimeout is how long this member waits for hashes, or for the next of
	// many requested entries. After that, it may ask another member.
	pullTimeout = time.Second
	// maxPullTimeout limits the additional time that this member waits if the link
	// is slow. Package cluster sends a value in at most 10 seconds.
	maxPullTimeout = 20 * time.Second
)

// MaxAnswer returns the size in bytes at which a member stops sending entries in
// response to one message. The remaining entries follow in the next comparison.
func MaxAnswer(maxBytes int) int { return min(max(maxBytes/4, MaxValue), 16<<20) }

// pull is what this member expects from another one in a space: first hashes,
// then entries.
type pull struct {
	hashesFrom     string
	hashesComplete bool // that member lacks no entries
	hashesUntil    time.Duration

	from     string        // the member that sends the entries
	complete bool          // it lacks none
	all      bool          // when they have arrived, this member has all its entries
	keys     []uint64      // sorted hashes of their keys
	arrived  []bool        // which of them have arrived
	missing  int           // number of the others
	latest   time.Duration // when one has arrived last, or else when the first request was sent
	until    time.Duration // when the missing ones may be requested from another member
}

// expect records that a member was asked for hashes.
func (p *pull) expect(now time.Duration, from string, complete bool) {
	p.hashesFrom, p.hashesComplete, p.hashesUntil = from, complete, now+pullTimeout
}

// isRunning reports whether requested entries are arriving.
func (p *pull) isRunning(now time.Duration) bool { return p.missing > 0 && now < p.until }

// isWaiting reports whether this member should wait instead of asking other. If
// other is complete, it is preferred to a member that is not, unless that one is
// sending many entries.
func (p *pull) isWaiting(now time.Duration, other string, complete, lacksData bool) bool {
	if p.isRunning(now) {
		return p.complete || !complete || p.from == other || p.missing > largePull
	}
	return lacksData && now < p.hashesUntil && (p.hashesComplete || !complete || p.hashesFrom == other)
}

// begin records that entries are requested.
func (p *pull) begin(now time.Duration, from string, f flags, list []entries.Hashes) {
	latest := now
	if p.from == from && p.missing == len(p.keys) { // the response to the previous request may still arrive
		latest = p.latest
	}
	*p = pull{
		from: from, complete: f&isComplete != 0, all: f&isPartial == 0, latest: latest, until: now + pullTimeout,
		keys: make([]uint64, len(list)), arrived: make([]bool, len(list)), missing: len(list),
	}
	for i, h := range list {
		p.keys[i] = h.Key
	}
}

// arrive records that an entry has arrived, and reports whether it was missing.
func (p *pull) arrive(now time.Duration, keyHash uint64) bool {
	i, requested := slices.BinarySearch(p.keys, keyHash)
	if !requested {
		return false
	}
	// Over a slow link, the next entry may take as long as this one.
	wait := pullTimeout + min(2*(now-p.latest), maxPullTimeout)
	p.latest, p.until = now, max(p.until, now+wait)
	before := p.missing
	for ; i < len(p.keys) && p.keys[i] == keyHash && !p.arrived[i]; i++ {
		p.arrived[i] = true
		p.missing--
	}
	return p.missing < before
}

// want requests entries from another member. f are the flags of its hashes, and
// entries is sorted.
func (m *Member) want(sp *Space, from route, f flags, list []entries.Hashes) {
	sp.pull.hashesUntil = 0
	lacksData, all := sp.catchUp.state != complete, f&isPartial == 0
	switch {
	case len(list) == 0:
		if all {
			m.noteHeard(sp, from.name, f&isComplete != 0)
		}
		return
	case len(list) <= largePull && !(all && lacksData):
	case sp.pull.isWaiting(m.now, from.name, f&isComplete != 0, lacksData):
		return // another member is sending them
	default:
		sp.pull.begin(m.now, from.name, f, list)
	}
	msg := slices.Grow(m.head(from, kindWant, 0, sp), 8*len(list))
	for _, h := range list {
		msg = binary.LittleEndian.AppendUint64(msg, h.Key)
	}
	m.send(from, msg)
}

// noteArrived is called when an entry has arrived. If it was the last missing
// one, this member may now have all entries of the other member.
func (m *Member) noteArrived(sp *Space, key string) {
	if sp.pull.missing == 0 || !sp.pull.arrive(m.now, entries.KeyHash(key)) {
		return
	}
	if sp.catchUp.state != complete {
		m.handovers.progress++ // drafts wait for it
	}
	if done := sp.pull; done.missing == 0 {
		if sp.pull = (pull{}); done.all {
			m.noteHeard(sp, done.from, done.complete)
		}
	}
}

// receiveWant sends the entries that another member requests. If one has expired
// meanwhile, that member does not store it, but need not wait for it either.
func (m *Member) receiveWant(from route, space entries.Ref, r *reader) {
	if len(r.b)%8 != 0 {
		r.fail()
	}
	sp := m.resolve(space)
	if r.failed || sp == nil {
		return
	}
	m.sendEntries(from, sp, func(yield func(*entries.Entry) bool) {
		for !r.empty() {
			for e := range sp.WithKeyHash(r.uint64()) {
				if !yield(e) {
					return
				}
			}
		}
	})
}

// sendEntries sends entries to another member, in messages of about maxBatch
// bytes. It returns their number, and whether they contain all entries.
func (m *Member) sendEntries(to route, sp *Space, list iter.Seq[*entries.Entry]) (messages int, all bool) {
	var w entryWriter
	left, all := MaxAnswer(m.MaxBytes), true
	flush := func() {
		if w.b != nil {
			m.send(to, w.b)
			messages, left, w = messages+1, left-len(w.b), entryWriter{}
		}
	}
	for e := range list {
		if left <= 0 {
			return messages, false
		}
		if !m.maySend(e) {
			all = false
			continue
		}
		if w.b == nil {
			w = entryWriter{b: m.head(to, kindRequested, 0, nil), older: to.older}
		}
		if w.add(sp.Ref, e, m.now); len(w.b) >= maxBatch {
			flush()
		}
	}
	flush()
	return messages, all
}

// receiveEntries stores the entries that r yields, which were sent to this member
// alone.
func (m *Member) receiveEntries(from route, list iter.Seq2[entries.Ref, *entries.Entry], r *reader) {
	var f flags
	for space, e := range list {
		if m.receiveRequested(space, e) == entries.Refused {
			f = isRefused
		}
	}
	if from.token != 0 && !r.failed {
		m.send(from, m.head(from, kindReceipt, f, nil))
	}
}
