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
	// More than largePull entries, or more than one message of them, are only
	// sent on request. Otherwise several members would send them.
	largePull = 256
	// pullTimeout is how long this member waits for hashes, or for the next
	// requested entries, to begin to arrive. After that, it may ask another
	// member. It is several round trips between continents.
	pullTimeout = time.Second
	// maxPullTimeout limits the additional time that this member waits if the
	// previous message has been slow.
	maxPullTimeout = 20 * time.Second
	// wantFactor is how much longer than its hashes a request may take. It has
	// half of their length, but an uplink may be eight times slower.
	wantFactor = 4
)

// pull is what this member expects from another one in a space: first hashes,
// then entries. It requests entries from one member at a time, because it does
// not know how large they are.
type pull struct {
	hashesFrom     string
	hashesComplete bool // that member lacks no entries
	hashesAskedAt  time.Duration
	hashesUntil    time.Duration // 0 if none are expected

	from     string        // the member that sends the entries
	complete bool          // it lacks none
	all      bool          // when they have arrived, this member has all its entries
	keys     []uint64      // sorted hashes of their keys
	arrived  []bool        // which of them have arrived
	missing  int           // number of the others
	rest     int           // the latest request was for keys[rest:]
	patience time.Duration // for the answer to a request
	latest   time.Duration // when one has arrived last, or else when the first request was sent
	until    time.Duration // when the missing ones may be requested from another member
}

// SetParallel says whether the copy requests entries from several members at a time.
// That suits a copy that has nearly all of them, and must hear from many members.
func (local *Copy) SetParallel(isParallel bool) {
	switch {
	case !isParallel:
		local.parallel = nil
	case local.parallel == nil:
		local.parallel = make(map[string]*pull)
		if p := local.pull; p.missing > 0 {
			local.parallel[p.from] = &p
		}
		local.pull = pull{}
	}
}

// pullFrom returns the pull to which the messages of a member belong.
func (local *Copy) pullFrom(name string) *pull {
	if local.parallel == nil {
		return &local.pull
	}
	if local.parallel[name] == nil {
		local.parallel[name] = new(pull)
	}
	return local.parallel[name]
}

// expect records that a member was asked for hashes.
func (p *pull) expect(now time.Duration, from string, complete bool) {
	p.hashesFrom, p.hashesComplete = from, complete
	p.hashesAskedAt, p.hashesUntil = now, now+pullTimeout
}

// begin records that entries are requested.
func (p *pull) begin(now time.Duration, from string, f format.Flags, keys []uint64, patience time.Duration) {
	latest := now
	if p.from == from && p.missing == len(p.keys) { // the response to the previous request may still arrive
		latest = p.latest
	}
	*p = pull{
		from: from, complete: f.Has(format.IsComplete), all: !f.Has(format.IsPartial),
		keys: keys, arrived: make([]bool, len(keys)), missing: len(keys),
		patience: patience, latest: latest, until: now + patience,
	}
}

// receiveHashes records that hashes have arrived. It returns how long to wait
// for the answer to a request for their entries.
func (p *pull) receiveHashes(now time.Duration, from string) (patience time.Duration) {
	patience = pullTimeout
	if p.hashesUntil != 0 && p.hashesFrom == from {
		patience += min(wantFactor*(now-p.hashesAskedAt), maxPullTimeout)
	}
	p.hashesUntil = 0
	return patience
}

// arrive records that an entry has arrived, and reports whether it was missing.
func (p *pull) arrive(now time.Duration, keyHash uint64) bool {
	i, requested := slices.BinarySearch(p.keys, keyHash)
	if !requested || p.arrived[i] {
		return false
	}
	// Behind a proxy that buffers, the next entry may take as long as this one
	// without any sign of progress.
	wait := pullTimeout + min(2*(now-p.latest), maxPullTimeout)
	p.latest, p.until = now, max(p.until, now+wait)
	for ; i < len(p.keys) && p.keys[i] == keyHash; i++ {
		p.arrived[i] = true
		p.missing--
	}
	return true
}

// mayArrive reports whether a message can still meet a deadline. It only has to
// begin in time, because a slow line needs many seconds for a large value.
func (c *Comparer) mayArrive(deadline time.Duration) bool {
	return c.Now < deadline || c.Now-c.Receiving() < deadline
}

// IsPulling reports whether requested entries are arriving.
func (c *Comparer) IsPulling(local *Copy) bool { return c.isArriving(&local.pull) }

func (c *Comparer) isArriving(p *pull) bool { return p.missing > 0 && c.mayArrive(p.until) }

// isWaiting reports whether this member should wait instead of asking other. If
// other is complete, it is preferred to a member that is not, unless that one
// is sending many entries.
func (c *Comparer) isWaiting(local *Copy, other string, complete bool) bool {
	p := local.pullFrom(other)
	if c.isArriving(p) {
		return p.complete || !complete || p.from == other || p.missing > largePull
	}
	return local.LacksData() && c.mayArrive(p.hashesUntil) && (p.hashesComplete || !complete || p.hashesFrom == other)
}

// want requests the entries with some sorted hashes from the sender of msg.
func (c *Comparer) want(local *Copy, msg *format.Message, wanted []entries.Hashes) (r Result) {
	if local.HasGaps {
		wanted = slices.DeleteFunc(wanted, local.lacksKey)
	}
	patience := local.pullFrom(msg.From).receiveHashes(c.Now, msg.From)
	isComplete := msg.Flags.Has(format.IsComplete)
	if len(wanted) == 0 && !msg.Flags.Has(format.IsPartial) {
		r.Heard = &Heard{msg.From, isComplete}
	}
	if len(wanted) == 0 || c.isWaiting(local, msg.From, isComplete) {
		return r
	}
	keys := make([]uint64, len(wanted))
	for i, h := range wanted {
		keys[i] = h.Key
	}
	local.pullFrom(msg.From).begin(c.Now, msg.From, msg.Flags, keys, patience)
	return local.request(msg.Back(), keys)
}

// lacksKey reports whether the copy has no entry with the key of some hashes.
func (local *Copy) lacksKey(h entries.Hashes) bool {
	for range local.WithKeyHash(h.Key) {
		return false
	}
	return true
}

// WantRest is called after a message that ends a partial answer with the entry
// of lastKey. It requests the entries that were left out.
func (c *Comparer) WantRest(local *Copy, msg *format.Message, lastKey string) Result {
	p := local.pullFrom(msg.From)
	last, requested := slices.BinarySearch(p.keys, entries.KeyHash(lastKey))
	if p.from != msg.From || !requested || last < p.rest || last+1 == len(p.keys) {
		return Result{}
	}
	p.rest, p.until = last+1, max(p.until, c.Now+p.patience)
	return local.request(msg.Back(), p.keys[p.rest:])
}

func (local *Copy) request(to format.Route, keys []uint64) Result {
	msg := local.message(format.Want, to, 0)
	msg.Keys = keys
	return Result{Messages: []format.Message{msg}}
}

// ReceiveWant sends the entries that another member requests. If one has
// expired meanwhile, that member does not store it, but need not wait for it
// either.
func (c *Comparer) ReceiveWant(local *Copy, msg *format.Message) Result {
	msgs, all := c.Batches(local, msg.Back(), func(yield func(*entries.Entry) bool) {
		for _, keyHash := range msg.Keys {
			for e := range local.WithKeyHash(keyHash) {
				if !yield(e) {
					return
				}
			}
		}
	})
	if !all && len(msgs) > 0 {
		msgs[len(msgs)-1].Flags |= format.IsPartial
	}
	return Result{Messages: msgs}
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

// Arrive records that an entry has arrived from a member, and reports whether it was a
// missing one. After the last one, this member may have all entries of their
// sender.
func (local *Copy) Arrive(now time.Duration, from, key string) (wasMissing bool, heard *Heard) {
	p := local.pullFrom(from)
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

// KeepWaitingFor is called when a member has sent entries of any space. Its
// answers for this copy may be queued behind further ones.
func (local *Copy) KeepWaitingFor(now time.Duration, name string) {
	p := local.pullFrom(name)
	if p.from == name {
		p.until = max(p.until, now+pullTimeout)
	}
	if p.hashesFrom == name && p.hashesUntil != 0 {
		p.hashesUntil = now + pullTimeout
	}
}

// StopWaitingFor is called when a member has left. The entries that were
// requested from it may be requested from another one at once.
func (local *Copy) StopWaitingFor(name string) {
	delete(local.parallel, name)
	if local.pull.from == name {
		local.pull = pull{}
	}
	if local.pull.hashesFrom == name { // they may still arrive, but no entries will
		local.pull.hashesUntil = 0
	}
}
