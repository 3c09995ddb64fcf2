package replica

// This file makes sure that another member has the changes of this one. They are
// confirmed whenever a member turns out to have the same digest. If somebody
// waits for that, this member runs rounds of a comparison over a stream:
//
//	this member                     the other member
//	digests, with a token      →
//	                           ←    its digests; if they are equal, the round ends
//	buckets                    →
//	                           ←    the hashes in those that differ
//	the entries that it lacks  →
//	                           ←    a receipt for each message
//
// A member that is closing confirms nothing, because its data is about to be
// lost, too.

import (
	"math"
	"slices"
	"time"

	"github.com/memberlist/memberlist/internal/shared/format"
	"github.com/memberlist/memberlist/internal/shared/peers"
	"github.com/memberlist/memberlist/internal/shared/repair"
)

const (
	// minRoundTimeout is how long a round waits for an answer. It doubles with
	// each attempt, because the link may be slow.
	minRoundTimeout = 500 * time.Millisecond
	maxRoundTimeout = 16 * time.Second
	// handoverPause is the time after which a round that has failed is repeated.
	handoverPause = 100 * time.Millisecond
)

// handover is the state of one space. Changes are numbered from 1.
type handover struct {
	changes   uint64 // the latest change
	confirmed uint64 // the latest one that another member has had
	excused   uint64 // the latest one for which there was no other member
	listed    bool   // the space is in handovers.unconfirmed
	round     *round // not nil while the space is in handovers.active
}

// round is an attempt to hand a space over.
type round struct {
	to       format.Route  // without a token: the round has ended, and this member has failed it
	until    time.Duration // when the next attempt begins
	timeout  time.Duration
	changes  uint64   // what it confirms
	receipts int      // number of those that are missing
	all      bool     // all lacking entries were sent
	without  []string // the members that have turned out not to have the space
}

// handovers holds the spaces whose changes are not confirmed.
type handovers struct {
	unconfirmed []*Space          // see updateUnconfirmed
	recheck     bool              // members have changed since updateUnconfirmed
	active      []*Space          // those for which a ticket waits
	sending     map[uint64]*Space // those that wait for receipts, by token
	tickets     int
	token       uint64 // the latest one
	checkAt     time.Duration
	answeredAt  time.Duration // when a round has last made a step
	progress    uint64        // see Progress
}

// A Ticket stands for changes that another member shall have.
type Ticket struct {
	marks []mark
	done  int // number of marks at the beginning that are confirmed or excused
}

// mark is the latest change of a space that a ticket stands for.
type mark struct {
	space   *Space
	changes uint64
}

// noteUnconfirmed is called for each change that this member makes.
func (m *Member) noteUnconfirmed(sp *Space) {
	sp.handover.changes++
	m.handovers.list(sp)
}

// list adds a space to the unconfirmed ones, unless it is among them.
func (s *handovers) list(sp *Space) {
	if !sp.handover.listed && !sp.isDirectory {
		sp.handover.listed, s.unconfirmed = true, append(s.unconfirmed, sp)
	}
}

// updateUnconfirmed removes the spaces that need no handover from the list: those
// that are confirmed, and, until the members change, those that nobody else has.
// So the cost of a ticket does not grow with their number.
func (m *Member) updateUnconfirmed() {
	s := &m.handovers
	if s.recheck {
		s.recheck = false
		for _, sp := range m.opened {
			sp.handover.excused = 0
			s.list(sp)
		}
	}
	s.unconfirmed = slices.DeleteFunc(s.unconfirmed, func(sp *Space) bool {
		h := &sp.handover
		h.listed = h.confirmed < h.changes && (h.excused < h.changes || m.anyMayHave(sp) ||
			len(m.departures.UnreachableHolders(sp.ID, m.now)) > 0)
		return !h.listed
	})
}

// Confirm begins to hand over the changes that this member has made so far. The
// caller must Release the ticket.
func (m *Member) Confirm(t Time) *Ticket {
	m.begin(t)
	defer m.tickHandovers()
	return m.newTicket(func(*Space) bool { return true })
}

// Close announces that this member is about to leave, and begins two handovers:
// own for its changes in maps and topics, and all also for everything else in its
// maps, of which it may have the only copy.
func (m *Member) Close(t Time) (own, all *Ticket) {
	m.begin(t)
	m.closing = true
	m.announce()
	m.advanceAll()
	defer m.tickHandovers()
	own = m.newTicket(func(sp *Space) bool { return sp.Kind != MemberMap })
	for _, sp := range m.opened {
		if sp.Kind == Map && sp.Count() > 0 && !sp.LacksData() {
			m.noteUnconfirmed(sp)
		}
	}
	return own, m.newTicket(func(*Space) bool { return true })
}

// newTicket returns a ticket for the unconfirmed changes of the selected spaces.
func (m *Member) newTicket(selected func(*Space) bool) *Ticket {
	s, ticket := &m.handovers, new(Ticket)
	s.tickets++
	m.updateUnconfirmed()
	for _, sp := range s.unconfirmed {
		if h := &sp.handover; selected(sp) {
			ticket.marks, h.excused = append(ticket.marks, mark{sp, h.changes}), 0
			if h.round == nil {
				h.round, s.active = new(round), append(s.active, sp)
				s.checkAt = m.now
			}
		}
	}
	return ticket
}

// Waiting returns a space in which changes of the ticket are not confirmed
// although there is another member for them, or nil.
func (t *Ticket) Waiting() *Space {
	for ; t.done < len(t.marks); t.done++ {
		if first := t.marks[t.done]; max(first.space.handover.confirmed, first.space.handover.excused) < first.changes {
			return first.space
		}
	}
	return nil
}

// Unreached returns a space in which changes of a ticket are not confirmed, with
// the members that had it and have become unreachable within UnreachableTimeout.
// It returns nil if there is none, or if this member stores its changes.
func (m *Member) Unreached(t *Ticket) (sp *Space, holders []string) {
	if m.Persistent {
		return nil, nil
	}
	for _, mark := range t.marks {
		if mark.space.handover.confirmed >= mark.changes {
			continue
		}
		if holders := m.departures.UnreachableHolders(mark.space.ID, m.now); len(holders) > 0 {
			return mark.space, holders
		}
	}
	return nil, nil
}

// Release is called when nobody waits for a ticket any more.
func (m *Member) Release(*Ticket) {
	s := &m.handovers
	if s.tickets--; s.tickets == 0 {
		for _, sp := range s.active {
			sp.handover.round = nil
		}
		s.active, s.sending, s.checkAt = nil, nil, never
	}
}

// Progress returns a number that grows whenever a handover comes closer to its
// end.
func (m *Member) Progress() uint64 { return m.handovers.progress }

// tickHandovers begins the rounds that are due. It asks the same member about as
// many spaces as possible.
func (m *Member) tickHandovers() {
	s := &m.handovers
	if m.now < s.checkAt {
		return
	}
	s.checkAt = never
	var asked []*peers.Peer
	lists, token := make(map[*peers.Peer][]format.Digest), m.newToken()
	for _, sp := range s.active {
		r := sp.handover.round
		if r.to.Token != 0 { // its messages may wait behind those of other rounds
			r.until = max(r.until, s.answeredAt+r.timeout)
		}
		if m.now >= r.until && !sp.handover.isDone() {
			if p := m.beginRound(sp, asked, token); p != nil {
				if lists[p] == nil {
					asked = append(asked, p)
				}
				lists[p] = append(lists[p], sp.Describe())
			}
		}
	}
	s.active = slices.DeleteFunc(s.active, func(sp *Space) bool {
		if h := &sp.handover; h.isDone() {
			delete(s.sending, h.round.to.Token)
			h.round = nil
			return true
		}
		s.checkAt = min(s.checkAt, sp.handover.round.until)
		return false
	})
	for _, p := range asked {
		m.sendDigests(format.Route{To: p.Name, Token: token}, format.WantsReply, lists[p])
	}
}

func (h *handover) isDone() bool { return max(h.confirmed, h.excused) == h.changes }

func (m *Member) newToken() uint64 {
	if m.handovers.token == 0 { // answers to a previous process may arrive
		m.handovers.token = m.Process >> 32
	}
	m.handovers.token++
	return m.handovers.token
}

// beginRound selects the member that shall confirm a space. It returns nil if
// there is none, or if the space must wait.
func (m *Member) beginRound(sp *Space, preferred []*peers.Peer, token uint64) *peers.Peer {
	r := sp.handover.round
	delete(m.handovers.sending, r.to.Token)
	previous := r.to.To
	*r = round{until: m.now + handoverPause, timeout: r.timeout, without: r.without}
	if sp.HasDrafts() {
		return nil
	}
	p := m.chooseWitness(sp, preferred, previous)
	switch {
	case p != nil:
		r.timeout = max(r.timeout, minRoundTimeout)
		if previous != "" {
			r.timeout = min(2*r.timeout, maxRoundTimeout)
		}
		r.to, r.until = format.Route{To: p.Name, Token: token}, m.now+r.timeout
	case !m.awaitsAnyStranger():
		sp.handover.excused = sp.handover.changes
	}
	return p
}

// chooseWitness returns a member that can confirm a space, or nil. previous has
// not answered in time, so it is the last choice.
func (m *Member) chooseWitness(sp *Space, preferred []*peers.Peer, previous string) *peers.Peer {
	if !m.anyMayHave(sp) {
		return nil
	}
	suitable := func(p *peers.Peer) bool {
		return p.MayHave(sp.ID) && !p.Closing && !slices.Contains(sp.handover.round.without, p.Name)
	}
	other := func(p *peers.Peer) bool { return suitable(p) && p.Name != previous }
	if i := slices.IndexFunc(preferred, other); i >= 0 {
		return preferred[i]
	}
	if p := m.roster.Choose(m.Rand, other); p != nil {
		return p
	}
	return m.roster.Choose(m.Rand, suitable)
}

// awaitsAnyStranger reports whether a member may be about to announce itself.
func (m *Member) awaitsAnyStranger() bool {
	for _, p := range m.roster.Strangers {
		if m.awaitsStranger(p, m.hasDirectory()) {
			return true
		}
	}
	return false
}

// retryHandovers ends the rounds with a member. The next ones begin after pause.
func (m *Member) retryHandovers(with string, pause time.Duration) {
	for _, sp := range m.handovers.active {
		if r := sp.handover.round; r.to.To == with {
			m.endRound(r, pause)
			r.to.To, r.timeout = with, 0
		}
	}
}

// retryHandover is called when the drafts of a space have been published.
func (m *Member) retryHandover(sp *Space) {
	if r := sp.handover.round; r != nil && r.to.To == "" {
		m.endRound(r, 0)
	}
}

// endRound makes the next round begin after pause, if one is necessary.
func (m *Member) endRound(r *round, pause time.Duration) {
	delete(m.handovers.sending, r.to.Token)
	r.to, r.until = format.Route{}, m.now+pause
	m.handovers.checkAt = min(m.handovers.checkAt, r.until)
}

// confirm records that another member has the changes up to this one.
func (m *Member) confirm(sp *Space, changes uint64) {
	h := &sp.handover
	if changes > h.confirmed {
		h.confirmed = changes
		m.handovers.progress++
	}
	if h.round != nil {
		m.endRound(h.round, 0)
	}
}

// noteEqual is called when another member has the same entries in a space.
func (m *Member) noteEqual(sp *Space, name string) {
	sp.NoteEqual()
	if p := m.roster.Alive[name]; !sp.HasDrafts() && p.Shares() && !p.Closing {
		m.confirm(sp, sp.handover.changes)
	}
}

// step returns the round that a message about a space belongs to, or nil.
func (m *Member) step(sp *Space, from format.Route) *round {
	r := sp.handover.round
	switch {
	case r == nil || r.to.Token == 0:
		return nil
	case from.To != r.to.To || from.Token != r.to.Token:
		return nil
	}
	m.handovers.answeredAt = m.now
	return r
}

// continueHandover handles the digest of another member. It returns false if that
// does not belong to a round.
func (m *Member) continueHandover(sp *Space, from format.Route, theirs format.Digest) bool {
	r := m.step(sp, from)
	switch {
	case r == nil:
		return false
	case theirs.State == format.Absent: // it lists no spaces, has restarted, or has another name with the same hash
		r.without = append(r.without, from.To)
		m.endRound(r, 0)
	case theirs.State == format.Outdated || sp.State == format.Outdated || sp.HasDrafts():
		m.endRound(r, handoverPause)
	default:
		r.changes, r.to.Token = sp.handover.changes, m.newToken()
		m.apply(sp, m.comparer().Buckets(&sp.Copy, r.to))
	}
	return true
}

// handOver sends the entries that the other member of a round lacks according to its
// hashes.
func (m *Member) handOver(sp *Space, hashes *format.Message) {
	if !m.comparer().MayWork() {
		m.apply(sp, repair.Result{Overloaded: true})
		return
	}
	m.Store.Revive(&sp.Map, hashes.Hashes)
	m.handleEvents()
	from := hashes.Back()
	r := m.step(sp, from)
	if r == nil || r.receipts > 0 {
		return
	}
	lacking := m.comparer().Lacking(&sp.Copy, hashes, math.MaxInt)
	msgs, all := m.comparer().Batches(&sp.Copy, from, slices.Values(lacking))
	m.sendAll(msgs)
	r.receipts, r.all = len(msgs), all && !hashes.Flags.Has(format.IsPartial)
	if r.receipts == 0 {
		m.finishRound(sp, r)
		return
	}
	if m.handovers.sending == nil {
		m.handovers.sending = make(map[uint64]*Space)
	}
	m.handovers.sending[from.Token] = sp
}

func (m *Member) receiveReceipt(from format.Route, f format.Flags) {
	sp := m.handovers.sending[from.Token]
	if sp == nil || m.step(sp, from) == nil {
		return
	}
	r := sp.handover.round
	if f&format.IsRefused != 0 {
		m.endRound(r, minRoundTimeout)
		r.to.To = from.To
		return
	}
	m.handovers.progress++
	if r.receipts--; r.receipts == 0 {
		m.finishRound(sp, r)
	}
}

// finishRound is called when the other member has all entries that were sent.
func (m *Member) finishRound(sp *Space, r *round) {
	if r.all {
		m.confirm(sp, r.changes)
	} else {
		m.endRound(r, handoverPause)
	}
}

// declineHandover reports whether a message asks this member to confirm something
// although it is closing. It then sends its announcement, which says so.
func (m *Member) declineHandover(msg *format.Message) bool {
	kind, from, f := msg.Kind, msg.Back(), msg.Flags
	asks := kind == format.Buckets || kind == format.Requested || kind == format.Digests && f&format.WantsReply != 0
	if !m.closing || from.Token == 0 || !asks {
		return false
	}
	m.sendAnnouncement(from)
	return true
}

// roundWith returns the token of the round of a space with a member, or 0.
func (m *Member) roundWith(sp *Space, name string) uint64 {
	if r := sp.handover.round; r != nil && r.to.To == name {
		return r.to.Token
	}
	return 0
}
