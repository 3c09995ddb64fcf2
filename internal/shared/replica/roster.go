package replica

import (
	"math/rand/v2"
	"time"
)

// peer is another living member. If it has announced itself, it shares data.
// Otherwise it is a stranger: it is new, or does not use this package.
type peer struct {
	name string
	Announcement
	joinedAt   time.Duration
	answeredAt time.Duration // when it has sent the latest message of a comparison; negative: never
	unanswered int           // number of requests to it since then
	index      int           // its position in roster.sharing, or -1 for a stranger
	hasClosed  bool          // the announcement said Closing before this join, so it is that of a previous process
}

// shares reports whether p is a member that shares data. p may be nil.
func (p *peer) shares() bool { return p != nil && p.index >= 0 }

// mayHave reports whether p has announced a space, or too many to list them.
// p may be nil.
func (p *peer) mayHave(id uint32) bool { return p.shares() && p.Lists(id) }

// roster holds the other living members. Nothing that is needed for a single
// change takes a time that grows with their number.
type roster struct {
	alive     map[string]*peer
	strangers map[string]*peer
	sharing   []*peer        // in an order that depends only on the inputs
	holders   map[uint32]int // by space: how many of them list it
	withMany  int            // how many of them list no spaces because they have too many
	inZone    map[string]int // how many of them are in each zone
}

func newRoster() roster {
	return roster{
		alive: make(map[string]*peer), strangers: make(map[string]*peer),
		holders: make(map[uint32]int), inZone: make(map[string]int),
	}
}

// join adds a member as a stranger.
func (r *roster) join(name string, now time.Duration) {
	p := &peer{name: name, joinedAt: now, answeredAt: -1, index: -1}
	r.alive[name], r.strangers[name] = p, p
}

// leave removes a member.
func (r *roster) leave(p *peer) {
	r.update(p, Announcement{}, false)
	delete(r.alive, p.name)
	delete(r.strangers, p.name)
}

// update sets the announcement of a member. ok is false if it has none.
func (r *roster) update(p *peer, a Announcement, ok bool) {
	r.count(p, -1)
	defer r.count(p, 1)
	p.Announcement, p.hasClosed = a, false
	switch {
	case ok && !p.shares():
		p.index, r.sharing = len(r.sharing), append(r.sharing, p)
		delete(r.strangers, p.name)
	case !ok && p.shares():
		last := r.sharing[len(r.sharing)-1]
		r.sharing[p.index], last.index = last, p.index
		r.sharing, p.index = r.sharing[:len(r.sharing)-1], -1
		r.strangers[p.name] = p
	}
}

// count adds the spaces of a member to the totals if n is 1, or subtracts them if
// n is -1.
func (r *roster) count(p *peer, n int) {
	r.withMany += n * int(flag(p.HasMany))
	countSpaces(r.holders, p, n)
	if p.Zone != "" {
		if r.inZone[p.Zone] += n; r.inZone[p.Zone] == 0 {
			delete(r.inZone, p.Zone)
		}
	}
}

// countSpaces adds n to the counts of the spaces that a member lists.
func countSpaces(counts map[uint32]int, p *peer, n int) {
	for id := range p.SpaceIDs {
		if counts[id] += n; counts[id] == 0 {
			delete(counts, id)
		}
	}
}

// anyMayHave reports whether another member may have a space.
func (r *roster) anyMayHave(sp *Space) bool {
	return r.withMany > 0 || r.holders[sp.ID] > 0 || sp.isDirectory && len(r.sharing) > 0
}

// choose returns a random member that shares data and is suitable, or nil.
func (r *roster) choose(random *rand.Rand, suitable func(*peer) bool) *peer {
	if len(r.sharing) == 0 {
		return nil
	}
	const tries = 8 // if few members are suitable, the search below prefers some of them
	for range tries {
		if p := r.sharing[random.IntN(len(r.sharing))]; suitable(p) {
			return p
		}
	}
	first := random.IntN(len(r.sharing))
	for i := range r.sharing {
		if p := r.sharing[(first+i)%len(r.sharing)]; suitable(p) {
			return p
		}
	}
	return nil
}
