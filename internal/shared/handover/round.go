package handover

import (
	"math"
	"slices"
	"time"

	"github.com/memberlist/memberlist/internal/shared/entries"
	"github.com/memberlist/memberlist/internal/shared/format"
	"github.com/memberlist/memberlist/internal/shared/peers"
	"github.com/memberlist/memberlist/internal/shared/repair"
)

const (
	// MinTimeout is how long a round first waits for an answer: more than a
	// round trip between continents. It doubles with each attempt, up to
	// maxTimeout, because the link may be slow.
	MinTimeout = 500 * time.Millisecond
	maxTimeout = 16 * time.Second
	// Pause is the time after which a round that has failed is repeated.
	// Somebody waits for it, so it only keeps a lasting failure from becoming a
	// busy loop.
	Pause = 100 * time.Millisecond
)

// round is an attempt to reach a goal.
type round struct {
	to       format.Route  // without a token: the round has ended, and this member has failed it
	until    time.Duration // when the next attempt begins
	timeout  time.Duration // of this attempt
	changes  uint64        // what it confirms; set when the buckets are sent
	receipts int           // number of those that are missing
	all      bool          // all lacking entries were sent
	without  []string      // the members that have turned out not to have the space
}

// Next returns when Tick is due, or entries.Never.
func (t *Tracker) Next() time.Duration { return t.checkAt }

// Tick begins the rounds that are due. It asks the same member about as many
// spaces as possible. moreMembers is true if a member may be about to announce
// itself.
func (t *Tracker) Tick(now time.Duration, moreMembers bool) (msgs []format.Message) {
	var asked []*peers.Peer // the receivers of msgs
	token := t.newToken()
	for _, g := range t.active {
		r := g.round
		if r.to.Token != 0 { // its messages may wait behind those of other rounds
			r.until = max(r.until, t.answeredAt+r.timeout)
		}
		if now < r.until || g.isReached(g.changes) {
			continue
		}
		p := t.beginRound(now, g, asked, token, moreMembers)
		if p == nil {
			continue
		}
		i := slices.Index(asked, p)
		if i < 0 {
			i, asked = len(asked), append(asked, p)
			msgs = append(msgs, format.Message{Kind: format.Digests, Route: r.to, Flags: format.WantsReply})
		}
		msgs[i].Digests = append(msgs[i].Digests, g.space.local.Describe())
	}
	t.removeNeedless()
	return msgs
}

// removeNeedless ends the rounds that are not needed any more, and sets the
// timer for the others.
func (t *Tracker) removeNeedless() {
	t.checkAt = entries.Never
	t.active = slices.DeleteFunc(t.active, func(g *goal) bool {
		if g.tickets > 0 && !g.isReached(g.changes) {
			t.checkAt = min(t.checkAt, g.round.until)
			return false
		}
		delete(t.sending, g.round.to.Token)
		g.round = nil
		return true
	})
}

func (t *Tracker) newToken() uint64 {
	t.token++
	return t.token
}

// beginRound selects the member that shall confirm a goal. It returns nil if
// there is none, or if the goal must wait.
func (t *Tracker) beginRound(now time.Duration, g *goal, preferred []*peers.Peer, token uint64, moreMembers bool) *peers.Peer {
	r := g.round
	delete(t.sending, r.to.Token)
	previous := r.to.To
	*r = round{until: now + Pause, timeout: r.timeout, without: r.without}
	if g.space.local.HasDrafts() {
		return nil
	}
	p := t.chooseWitness(g, preferred, previous)
	switch {
	case p != nil:
		r.timeout = max(r.timeout, MinTimeout)
		if previous != "" {
			r.timeout = min(2*r.timeout, maxTimeout)
		}
		r.to, r.until = format.Route{To: p.Name, Token: token}, now+r.timeout
	case !moreMembers || g.receiver != "":
		g.excused = g.changes
	}
	return p
}

// chooseWitness returns a member that can confirm a goal, or nil. previous has
// not answered in time, so it is the last choice.
func (t *Tracker) chooseWitness(g *goal, preferred []*peers.Peer, previous string) *peers.Peer {
	id := g.space.local.ID
	suitable := func(p *peers.Peer) bool {
		return p.MayHave(id) && !p.Closing && !slices.Contains(g.round.without, p.Name)
	}
	if g.receiver != "" {
		if p := t.roster.Alive[g.receiver]; suitable(p) {
			return p
		}
		return nil
	}
	if !t.roster.AnyMayHave(id) {
		return nil
	}
	other := func(p *peers.Peer) bool { return suitable(p) && p.Name != previous }
	if i := slices.IndexFunc(preferred, other); i >= 0 {
		return preferred[i]
	}
	if p := t.roster.Choose(t.random, other); p != nil {
		return p
	}
	return t.roster.Choose(t.random, suitable)
}

// endRound makes the next round begin at some time, if one is necessary.
func (t *Tracker) endRound(r *round, next time.Duration) {
	delete(t.sending, r.to.Token)
	r.to, r.until = format.Route{}, next
	t.checkAt = min(t.checkAt, next)
}

// failRound is endRound for a round that its other member has failed.
func (t *Tracker) failRound(r *round, next time.Duration) {
	name := r.to.To
	t.endRound(r, next)
	r.to.To = name
}

// RetryWith ends the rounds with a member that is gone or cannot be reached.
// The next ones begin at the given time.
func (t *Tracker) RetryWith(name string, next time.Duration) {
	for _, g := range t.active {
		if g.round.to.To == name {
			t.failRound(g.round, next)
			g.round.timeout = 0
		}
	}
}

// NotePublished is called when the drafts of a space have been published. Its
// rounds have waited for that.
func (t *Tracker) NotePublished(now time.Duration, sp *Space) {
	for g := range sp.goals {
		if g.round != nil && g.round.to.To == "" {
			t.endRound(g.round, now)
		}
	}
}

// find returns the goal to whose round a route belongs, or nil.
func (sp *Space) find(route format.Route) *goal {
	for g := range sp.goals {
		if r := g.round; r != nil && r.to.Token != 0 && r.to.To == route.To && r.to.Token == route.Token {
			return g
		}
	}
	return nil
}

// TokenFor returns the token of a round with a member, or 0.
func (sp *Space) TokenFor(name string) uint64 {
	for g := range sp.goals {
		if r := g.round; r != nil && r.to.To == name && r.to.Token != 0 {
			return r.to.Token
		}
	}
	return 0
}

// Restart ends the round that a route belongs to. The next one begins at the
// given time.
func (t *Tracker) Restart(sp *Space, route format.Route, next time.Duration) {
	if g := sp.find(route); g != nil {
		t.endRound(g.round, next)
	}
}

// ReceiveDigest takes the step after the digest of another member. ok is false
// if that does not belong to a round.
func (t *Tracker) ReceiveDigest(c *repair.Comparer, sp *Space, from format.Route, theirs format.State) (result repair.Result, ok bool) {
	g := sp.find(from)
	if g == nil {
		return result, false
	}
	t.answeredAt = c.Now
	switch r := g.round; {
	case theirs == format.Absent && g.receiver != "": // it needs nothing
		t.confirm(c.Now, g, g.changes)
	case theirs == format.Absent: // it lists no spaces, has restarted, or has another name with the same hash
		r.without = append(r.without, from.To)
		t.endRound(r, c.Now)
	case theirs == format.Outdated || sp.local.State == format.Outdated || sp.local.HasDrafts():
		t.endRound(r, c.Now+Pause)
	default:
		r.changes, r.to.Token = g.changes, t.newToken()
		result = c.Buckets(sp.local, r.to)
	}
	return result, true
}

// ReceiveHashes returns the entries that the other member of a round lacks.
func (t *Tracker) ReceiveHashes(c *repair.Comparer, sp *Space, msg *format.Message) []format.Message {
	g := sp.find(msg.Back())
	if g == nil {
		return nil
	}
	t.answeredAt = c.Now
	r := g.round
	if r.receipts > 0 { // a copy of the message
		return nil
	}
	msgs, all := c.Batches(sp.local, msg.Back(), slices.Values(c.Lacking(sp.local, msg, math.MaxInt)))
	r.receipts, r.all = len(msgs), all && !msg.Flags.Has(format.IsPartial)
	if r.receipts == 0 {
		t.finishRound(c.Now, g)
	} else {
		t.sending[msg.Token] = g
	}
	return msgs
}

// ReceiveReceipt counts the receipt for a message with entries.
func (t *Tracker) ReceiveReceipt(now time.Duration, msg *format.Message) {
	g := t.sending[msg.Token]
	if g == nil || g.round.to.To != msg.From {
		return
	}
	t.answeredAt = now
	if msg.Flags.Has(format.IsRefused) {
		t.failRound(g.round, now+MinTimeout)
		return
	}
	t.progress++
	g.progress++
	g.round.receipts--
	if g.round.receipts == 0 {
		t.finishRound(now, g)
	}
}

// finishRound is called when the other member has all entries that were sent.
func (t *Tracker) finishRound(now time.Duration, g *goal) {
	if g.round.all {
		t.confirm(now, g, g.round.changes)
	} else {
		t.endRound(g.round, now+Pause)
	}
}

// AsksToConfirm reports whether a received message is a step of a round of its
// sender.
func AsksToConfirm(msg *format.Message) bool {
	isQuestion := msg.Kind == format.Digests && msg.Flags.Has(format.WantsReply)
	return msg.Token != 0 && (isQuestion || msg.Kind == format.Buckets || msg.Kind == format.Requested)
}
