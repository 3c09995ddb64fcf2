package replica

// This file sends changes that are too large or too many for gossip. They
// travel over streams, along a tree: the sender divides the members into a few
// ranges, and sends the changes to the first member of each. That member does the
// same with the rest of its range. So each member receives them once, even if
// the members do not agree on who is alive. They are ordered by zone, so the
// changes enter each zone once.

import (
	"slices"
	"sort"
	"time"

	"github.com/memberlist/memberlist/internal/shared/entries"
)

const (
	// gossipRate is how many bytes of its changes a member broadcasts in a second,
	// and also at once.
	gossipRate = 16 << 10
	// Every burstInterval, a member sends up to burstPortion bytes of changes.
	burstInterval = 20 * time.Millisecond
	burstPortion  = 1 << 20
	// fanOut is the number of members to which a member forwards a burst.
	fanOut = 4
	// maxAudience is the highest number of spaces that a message lists to select
	// its receivers. A message with more is for all members.
	maxAudience = 8
	// While earlier messages wait to be sent, a member sends a portion only every
	// slowBurstInterval, because fewer and longer messages are cheaper. Above
	// maxBacklog bytes, it sends none.
	slowBurstInterval = 250 * time.Millisecond
	maxBacklog        = 8 << 20
	// A comparison would find the changes that are on their way, and send them
	// again. So it waits until nothing has arrived for burstPause, and longer after
	// a long burst. After maxBurstWait, summaries are answered nevertheless.
	burstPause    = time.Second
	maxBurstPause = 5 * time.Second
	maxBurstWait  = 20 * time.Second
)

// burst holds the changes of this member that wait to be sent over streams.
type burst struct {
	pending   []change // oldest first
	size      int      // of the pending entries in bytes
	kept      int      // the lowest size since replaced entries were removed
	sendAt    time.Duration
	sentAt    time.Duration
	manyUntil time.Duration // until then, further changes belong to the burst
	allowance allowance
}

// change is an entry with its space.
type change struct {
	space *Space
	entry *entries.Entry
}

// add appends a change. Entries that were replaced while they waited are removed
// whenever the size has grown by a quarter.
func (b *burst) add(c change) {
	if b.size > b.kept+b.kept/4+maxBatch {
		b.pending = slices.DeleteFunc(b.pending, func(c change) bool {
			b.size -= int(flag(c.entry.Replaced)) * c.entry.Size()
			return c.entry.Replaced
		})
		b.kept = b.size
	}
	b.pending, b.size = append(b.pending, c), b.size+c.entry.Size()
}

// nextBatch removes about maxBatch bytes of changes from the pending ones.
func (b *burst) nextBatch() (batch []change) {
	for size := 0; len(b.pending) > 0 && size < maxBatch; b.pending = b.pending[1:] {
		c := b.pending[0]
		if b.pending[0], b.size = (change{}), b.size-c.entry.Size(); !c.entry.Replaced {
			batch, size = append(batch, c), size+queued{entry: c.entry}.size()
		}
	}
	b.kept = min(b.kept, b.size)
	return batch
}

// allowance is a token bucket for gossipRate.
type allowance struct{ fullAt time.Duration }

// take reports whether so many bytes may be broadcast now, and counts them.
func (a *allowance) take(now time.Duration, bytes int) bool {
	fullAt := max(a.fullAt, now) + time.Duration(bytes)*time.Second/gossipRate
	if fullAt > now+time.Second {
		return false
	}
	a.fullAt = fullAt
	return true
}

// period is the time in which changes of a space arrive in a burst.
type period struct {
	since, until time.Duration
	// delayedSince is like since, but a short pause does not reset it. Otherwise a
	// large value in each second would prevent all comparisons.
	delayedSince time.Duration
}

func (p *period) extend(now time.Duration) {
	if p.until == 0 || now >= p.until+burstPause {
		p.delayedSince = now
	}
	if now >= p.until {
		p.since = now
	}
	p.until = now + min(burstPause+(now-p.since)/2, maxBurstPause)
}

// lasts reports whether further changes may be on their way.
func (p *period) lasts(now time.Duration) bool { return now < p.until }

// delaysComparison reports whether a comparison that a summary has begun should wait.
func (p *period) delaysComparison(now time.Duration) bool {
	return p.lasts(now) && now-p.delayedSince < maxBurstWait
}

// addToBurst sends a change of this member soon.
func (m *Member) addToBurst(sp *Space, e *entries.Entry) {
	b := &m.burst
	sp.burst.extend(m.now)
	b.add(change{sp, e})
	b.sendAt = min(b.sendAt, max(m.now, b.sentAt+burstInterval))
}

// IsSending reports whether changes wait to be sent.
func (m *Member) IsSending() bool { return m.HasBroadcasts() || len(m.burst.pending) > 0 }

// tickBurst sends the next portion of the pending changes when it is due.
func (m *Member) tickBurst() {
	b := &m.burst
	if m.now < b.sendAt {
		return
	}
	if m.Backlog != nil {
		if waiting := m.Backlog(); waiting > maxBacklog || waiting > 0 && m.now-b.sentAt < slowBurstInterval {
			b.sendAt = m.now + burstInterval
			return
		}
	}
	for sent := 0; len(b.pending) > 0 && sent < burstPortion; {
		sent += m.sendBurst(b.nextBatch())
	}
	if b.sentAt, b.sendAt = m.now, m.now+burstInterval; len(b.pending) == 0 {
		b.pending, b.sendAt = nil, never
	}
}

// sendBurst sends changes to all members, and returns their size.
func (m *Member) sendBurst(batch []change) (size int) {
	if len(batch) == 0 {
		return 0
	}
	var w entryWriter
	for _, c := range batch {
		c.space.burst.extend(m.now)
		w.add(c.space.Ref, c.entry, m.now)
	}
	// The ranges are the zones before that of this member, its own zone before and
	// after itself, and the zones after it.
	limits, audience := []string{"", position(m.Zone, ""), position(m.Zone, m.Self), m.Zone + "\x01", ""}, m.audience(batch)
	for i, after := range limits[:4] {
		m.relay(burstHeader{after: after, before: limits[i+1], audience: audience}, w.b, fanOut/2)
	}
	m.sendBurstToOlder(batch)
	return len(w.b)
}

// audience returns the spaces of which a member must have one to need the
// changes, or nil for all members. Members often open a space at the same
// time, so at first the directory may not show all of them.
func (m *Member) audience(batch []change) (ids []uint32) {
	for _, c := range batch {
		if c.space.isDirectory || m.now-c.space.openedAt < JoinDelay {
			return nil
		}
		if !slices.Contains(ids, c.space.ID) {
			if ids = append(ids, c.space.ID); len(ids) > maxAudience {
				return nil
			}
		}
	}
	return ids
}

// burstHeader says which members the receiver of a burst is responsible for.
type burstHeader struct {
	waited        time.Duration // must be added to the ages of the entries
	after, before string        // their positions are between these; "": no limit
	audience      []uint32      // see Member.audience
}

// relay sends encoded entries to the members that h describes, by way of up to
// n of them.
func (m *Member) relay(h burstHeader, list []byte, n int) {
	all := m.roster.sortedRelays()
	all = all[sort.Search(len(all), func(i int) bool { return all[i].position > h.after }):]
	if h.before != "" {
		all = all[:sort.Search(len(all), func(i int) bool { return all[i].position >= h.before })]
	}
	for ; len(all) > 0; n-- {
		cut := cutRelays(all, n, m.Zone)
		part, rest := all[:cut], h
		if all = all[cut:]; len(all) > 0 {
			rest.before = all[0].position
		}
		first := slices.IndexFunc(part, func(r relay) bool { return h.audience == nil || slices.ContainsFunc(h.audience, r.mayHave) })
		if first >= 0 {
			rest.after = part[first].position
			m.out.Messages = append(m.out.Messages, Message{To: part[first].name, Msg: rest.message(list), Stream: true})
		}
	}
}

// cutRelays returns the length of the first of up to n parts. Only the zone of the
// sender is divided.
func cutRelays(all []relay, n int, ownZone string) int {
	cut, isOneZone := (len(all)+n-1)/n, all[0].Zone == all[len(all)-1].Zone
	switch {
	case isOneZone && all[0].Zone == ownZone:
		return cut
	case isOneZone || n == 1:
		return len(all)
	}
	zone := all[cut-1].Zone
	if zone == all[len(all)-1].Zone { // end before this zone, so that there is a further part
		return sort.Search(cut, func(i int) bool { return all[i].Zone == zone })
	}
	return cut + sort.Search(len(all)-cut, func(i int) bool { return all[cut+i].Zone != zone })
}

// receiveBurst forwards a burst, and stores its entries.
func (m *Member) receiveBurst(r *reader) {
	h := r.burstHeader()
	if r.failed || h.after == "" {
		r.fail()
		return
	}
	m.relay(h, r.b, fanOut)
	for space, e := range r.entries(m.now - h.waited) {
		if sp := m.resolve(space); sp != nil {
			sp.burst.extend(m.now)
			m.merge(sp, e)
		}
	}
}

// Undelivered is called if a Message could not be sent over a stream. The
// members to which its receiver should have forwarded it get it on another way.
func (m *Member) Undelivered(t Time, msg Message) {
	m.begin(t)
	r := &reader{b: msg.Msg[len(Prefix):]}
	if r.byte() == kindBurst {
		h := r.burstHeader()
		m.relay(h, r.b, fanOut)
	}
	m.retryHandovers(msg.To, handoverPause)
}
