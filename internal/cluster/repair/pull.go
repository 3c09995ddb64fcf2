package repair

// This file requests and sends the entries that a comparison has found.

import (
	"iter"
	"slices"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/entries"
	"github.com/memberlist/memberlist/internal/cluster/format"
)

const (
	// If this member lacks more than largePull entries, it requests them from
	// one member at a time, so that they are not sent several times. Fewer are
	// cheaper to receive twice than to wait for.
	largePull = 256
	// pullTimeout is how long this member waits for hashes, or for the next of
	// many requested entries. After that, it may ask another member. It is
	// several round trips between continents.
	pullTimeout = time.Second
	// maxPullTimeout limits the additional time that this member waits if the
	// link is slow. Package cluster sends a value in at most 10 seconds.
	maxPullTimeout = 20 * time.Second
)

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
	p.hashesFrom, p.hashesComplete = from, complete
	p.hashesUntil = now + pullTimeout
}

// isRunning reports whether requested entries are arriving.
func (p *pull) isRunning(now time.Duration) bool { return p.missing > 0 && now < p.until }

// isWaiting reports whether this member should wait instead of asking other. If
// other is complete, it is preferred to a member that is not, unless that one
// is sending many entries.
func (p *pull) isWaiting(now time.Duration, other string, complete, lacksData bool) bool {
	if p.isRunning(now) {
		return p.complete || !complete || p.from == other || p.missing > largePull
	}
	return lacksData && now < p.hashesUntil && (p.hashesComplete || !complete || p.hashesFrom == other)
}

// begin records that entries are requested.
func (p *pull) begin(now time.Duration, from string, f format.Flags, wanted []entries.Hashes) {
	latest := now
	if p.from == from && p.missing == len(p.keys) { // the response to the previous request may still arrive
		latest = p.latest
	}
	*p = pull{
		from: from, complete: f.Has(format.IsComplete), all: !f.Has(format.IsPartial), latest: latest, until: now + pullTimeout,
		keys: make([]uint64, len(wanted)), arrived: make([]bool, len(wanted)), missing: len(wanted),
	}
	for i, h := range wanted {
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

// want requests the entries with some sorted hashes from the sender of msg.
func (c *Comparer) want(local *Copy, msg *format.Message, wanted []entries.Hashes) (r Result) {
	local.pull.hashesUntil = 0
	all, isComplete := !msg.Flags.Has(format.IsPartial), msg.Flags.Has(format.IsComplete)
	switch {
	case len(wanted) == 0:
		if all {
			r.Heard = &Heard{msg.From, isComplete}
		}
		return r
	case len(wanted) <= largePull && !(all && local.LacksData()): // nothing depends on their arrival
	case local.pull.isWaiting(c.Now, msg.From, isComplete, local.LacksData()):
		return r // another member is sending them
	default:
		local.pull.begin(c.Now, msg.From, msg.Flags, wanted)
	}
	request := local.message(format.Want, msg.Back(), 0)
	request.Keys = make([]uint64, len(wanted))
	for i, h := range wanted {
		request.Keys[i] = h.Key
	}
	return Result{Messages: []format.Message{request}}
}

// ReceiveWant sends the entries that another member requests. If one has
// expired meanwhile, that member does not store it, but need not wait for it
// either.
func (c *Comparer) ReceiveWant(local *Copy, msg *format.Message) (r Result) {
	r.Messages, _ = c.Batches(local, msg.Back(), func(yield func(*entries.Entry) bool) {
		for _, keyHash := range msg.Keys {
			for e := range local.WithKeyHash(keyHash) {
				if !yield(e) {
					return
				}
			}
		}
	})
	return r
}

// Batches returns messages of about format.MaxBatch bytes with entries for
// another member. all is false if some were left out.
func (c *Comparer) Batches(local *Copy, to format.Route, list iter.Seq[*entries.Entry]) (msgs []format.Message, all bool) {
	var batch format.Entries
	left, all := c.MaxAnswer, true
	flush := func() {
		if batch.Len() > 0 {
			msgs = append(msgs, format.Message{Kind: format.Requested, Route: to, Entries: batch})
			left -= batch.Len()
			batch = format.Entries{}
		}
	}
	for e := range list {
		if left <= 0 {
			return msgs, false
		}
		if !c.MaySend(e) {
			all = false
			continue
		}
		batch.Add(local.Ref, e, c.Now)
		if batch.Len() >= format.MaxBatch {
			flush()
		}
	}
	flush()
	return msgs, all
}

// Arrive records that an entry has arrived, and reports whether it was a
// missing one. After the last one, this member may have all entries of their
// sender.
func (local *Copy) Arrive(now time.Duration, key string) (wasMissing bool, heard *Heard) {
	p := &local.pull
	if p.missing == 0 || !p.arrive(now, entries.KeyHash(key)) {
		return false, nil
	}
	if p.missing == 0 {
		if p.all {
			heard = &Heard{p.from, p.complete}
		}
		*p = pull{}
	}
	return true, heard
}

// IsPulling reports whether requested entries are arriving.
func (local *Copy) IsPulling(now time.Duration) bool { return local.pull.isRunning(now) }

// StopWaitingFor is called when a member has left. The entries that were
// requested from it may be requested from another one at once.
func (local *Copy) StopWaitingFor(name string) {
	if local.pull.from == name {
		local.pull = pull{}
	}
}
