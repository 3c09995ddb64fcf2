package handover

import (
	"math"
	"slices"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/entries"
	"github.com/memberlist/memberlist/internal/cluster/format"
	"github.com/memberlist/memberlist/internal/cluster/peers"
	"github.com/memberlist/memberlist/internal/cluster/repair"
)

const (
	// MinTimeout is how long the first attempt waits for an answer: more than a
	// round trip between continents. It doubles with each further one, up to
	// maxTimeout, because the link may be slow.
	MinTimeout = 500 * time.Millisecond
	maxTimeout = 16 * time.Second
	// Pause is the time after which an attempt that has failed is repeated.
	// Somebody waits for it, so it only keeps a lasting failure from becoming a
	// busy loop.
	Pause = 100 * time.Millisecond
)

// attempt is one comparison with one member, in order to reach a goal.
type attempt struct {
	to       format.Route  // without a token: the attempt has ended, and this member has failed it
	until    time.Duration // when the next attempt begins
	timeout  time.Duration // of this attempt
	changes  uint64        // what it confirms; set when the buckets are sent
	receipts int           // number of those that are missing
	all      bool          // all lacking entries were sent
	without  []string      // the members that have turned out not to have the space
}

// Next returns when Tick is due, or entries.Never.
func (t *Tracker) Next() time.Duration { return t.checkAt }

// Tick begins the attempts that are due. It asks the same member about as many
// spaces as possible. moreMembers is true if a member may be about to announce
// itself.
func (t *Tracker) Tick(now time.Duration, moreMembers bool) (msgs []format.Message) {
	var asked []*peers.Peer // the receivers of msgs
	token := t.newToken()
	for _, g := range t.active {
		a := g.attempt
		if a.to.Token != 0 { // its messages may wait behind those of other attempts with the same member
			a.until = max(a.until, t.answeredAt[a.to.To]+a.timeout)
		}
		if now < a.until || g.isReached(g.changes) {
			continue
		}
		p := t.beginAttempt(now, g, asked, token, moreMembers)
		if p == nil {
			continue
		}
		i := slices.Index(asked, p)
		if i < 0 {
			i, asked = len(asked), append(asked, p)
			msgs = append(msgs, format.Message{Kind: format.Digests, Route: a.to, Flags: format.WantsReply})
		}
		msgs[i].Digests = append(msgs[i].Digests, g.space.local.Describe())
	}
	t.removeNeedless()
	return msgs
}

// removeNeedless ends the attempts that are not needed any more, and sets the
// timer for the others.
func (t *Tracker) removeNeedless() {
	t.checkAt = entries.Never
	t.active = slices.DeleteFunc(t.active, func(g *goal) bool {
		if g.tickets > 0 && !g.isReached(g.changes) {
			t.checkAt = min(t.checkAt, g.attempt.until)
			return false
		}
		delete(t.sending, g.attempt.to.Token)
		g.attempt = nil
		return true
	})
	if len(t.active) == 0 {
		clear(t.answeredAt)
	}
}

func (t *Tracker) newToken() uint64 {
	t.token++
	return t.token
}

// beginAttempt selects the member that shall confirm a goal. It returns nil if
// there is none, or if the goal must wait.
func (t *Tracker) beginAttempt(now time.Duration, g *goal, preferred []*peers.Peer, token uint64, moreMembers bool) *peers.Peer {
	a := g.attempt
	delete(t.sending, a.to.Token)
	previous := a.to.To
	*a = attempt{until: now + Pause, timeout: a.timeout, without: a.without}
	if g.space.local.HasDrafts() {
		return nil
	}
	p := t.chooseWitness(g, preferred, previous)
	switch {
	case p != nil:
		a.timeout = max(a.timeout, MinTimeout)
		if previous != "" {
			a.timeout = min(2*a.timeout, maxTimeout)
		}
		a.to, a.until = format.Route{To: p.Name, Token: token}, now+a.timeout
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
		return p.MayHave(id) && !p.Closing && !slices.Contains(g.attempt.without, p.Name)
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

// endAttempt makes the next attempt begin at some time, if one is necessary.
func (t *Tracker) endAttempt(a *attempt, next time.Duration) {
	delete(t.sending, a.to.Token)
	a.to, a.until = format.Route{}, next
	t.checkAt = min(t.checkAt, next)
}

// failAttempt is endAttempt for an attempt that its other member has failed.
func (t *Tracker) failAttempt(a *attempt, next time.Duration) {
	name := a.to.To
	t.endAttempt(a, next)
	a.to.To = name
}

// RetryWith ends the attempts with a member that is gone or cannot be reached.
// The next ones begin at the given time, unless they are due before: each message
// for a silent member is a reason for this call.
func (t *Tracker) RetryWith(name string, next time.Duration) {
	for _, g := range t.active {
		if a := g.attempt; a.to.To == name {
			t.failAttempt(a, min(next, a.until))
			a.timeout = 0
		}
	}
}

// NotePublished is called when the drafts of a space have been published. Its
// attempts have waited for that.
func (t *Tracker) NotePublished(now time.Duration, sp *Space) {
	for g := range sp.goals {
		if g.attempt != nil && g.attempt.to.To == "" {
			t.endAttempt(g.attempt, now)
		}
	}
}

// find returns the goal whose attempt has this route, or nil.
func (sp *Space) find(route format.Route) *goal {
	for g := range sp.goals {
		if a := g.attempt; a != nil && a.to.Token != 0 && a.to.To == route.To && a.to.Token == route.Token {
			return g
		}
	}
	return nil
}

// TokenFor returns the token of an attempt with a member, or 0.
func (sp *Space) TokenFor(name string) uint64 {
	for g := range sp.goals {
		if a := g.attempt; a != nil && a.to.To == name && a.to.Token != 0 {
			return a.to.Token
		}
	}
	return 0
}

// Restart ends the attempt that a route belongs to. The next one begins at the
// given time.
func (t *Tracker) Restart(sp *Space, route format.Route, next time.Duration) {
	if g := sp.find(route); g != nil {
		t.endAttempt(g.attempt, next)
	}
}

// ReceiveDigest takes the step after the digest of another member. ok is false
// if that does not belong to an attempt.
func (t *Tracker) ReceiveDigest(c *repair.Comparer, sp *Space, from format.Route, theirs format.State) (result repair.Result, ok bool) {
	g := sp.find(from)
	if g == nil {
		return result, false
	}
	t.answeredAt[from.To] = c.Now
	switch a := g.attempt; {
	case theirs == format.Absent && g.receiver != "": // it needs nothing
		t.confirm(c.Now, g, g.changes)
	case theirs == format.Absent: // it lists no spaces, has restarted, or has another name with the same hash
		a.without = append(a.without, from.To)
		t.endAttempt(a, c.Now)
	case theirs == format.Outdated || sp.local.State == format.Outdated || sp.local.HasDrafts():
		t.endAttempt(a, c.Now+Pause)
	default:
		a.changes, a.to.Token = g.changes, t.newToken()
		result = c.Buckets(sp.local, a.to)
	}
	return result, true
}

// ReceiveHashes returns the entries that the other member of an attempt lacks.
func (t *Tracker) ReceiveHashes(c *repair.Comparer, sp *Space, msg *format.Message) []format.Message {
	g := sp.find(msg.Back())
	if g == nil {
		return nil
	}
	t.answeredAt[msg.From] = c.Now
	a := g.attempt
	if a.receipts > 0 { // a copy of the message
		return nil
	}
	msgs, all := c.Batches(sp.local, msg.Back(), slices.Values(c.Lacking(sp.local, msg, math.MaxInt)))
	a.receipts, a.all = len(msgs), all && !msg.Flags.Has(format.IsPartial)
	if a.receipts == 0 {
		t.finishAttempt(c.Now, g)
	} else {
		t.sending[msg.Token] = g
	}
	return msgs
}

// ReceiveReceipt counts the receipt for a message with entries.
func (t *Tracker) ReceiveReceipt(now time.Duration, msg *format.Message) {
	g := t.sending[msg.Token]
	if g == nil || g.attempt.to.To != msg.From {
		return
	}
	t.answeredAt[msg.From] = now
	if msg.Flags.Has(format.IsRefused) {
		t.failAttempt(g.attempt, now+MinTimeout)
		return
	}
	t.progress++
	g.progress++
	g.attempt.receipts--
	if g.attempt.receipts == 0 {
		t.finishAttempt(now, g)
	}
}

// finishAttempt is called when the other member has all entries that were sent.
func (t *Tracker) finishAttempt(now time.Duration, g *goal) {
	if g.attempt.all {
		t.confirm(now, g, g.attempt.changes)
	} else {
		t.endAttempt(g.attempt, now+Pause)
	}
}

// AsksToConfirm reports whether a received message is a step of an attempt of
// its sender.
func AsksToConfirm(msg *format.Message) bool {
	isQuestion := msg.Kind == format.Digests && msg.Flags.Has(format.WantsReply)
	return msg.Token != 0 && (isQuestion || msg.Kind == format.Buckets || msg.Kind == format.Requested)
}
