package link

// This file finds out whether a member answers. An unanswered message is a
// reason to ask, never a verdict. An inquiry pings the member, and usually ends
// with the first ack. Otherwise it also sends a message over a stream, and pings
// other members, the witnesses:
//
//	stream        witness    result after checkPings pings
//	acknowledged             answering, but packets do not pass
//	refused                  ended
//	no answer     answers    silent
//	no answer     no answer  unreached

import (
	"context"
	"errors"
	"time"

	"github.com/memberlist/memberlist/internal/core/extension"
	"github.com/memberlist/memberlist/internal/core/swim"
	"github.com/memberlist/memberlist/internal/core/wire"
)

const (
	// checkPings is the number of pings that a member must miss. If 30 % of all
	// packets are lost, one that runs misses them once in 3,000 times.
	checkPings = 12
	// pingsPerRoundTrip makes these pings last for four round trips: one before
	// the stream is tried, two for the stream, and one to spare.
	pingsPerRoundTrip = 3
	// minPingGap is the least time between two pings, because a busy host delays
	// a process by some tens of milliseconds.
	minPingGap = 20 * time.Millisecond
	// askPause is the least time between two inquiries that doubts cause, and
	// between the further pings to a member that does not answer.
	askPause = 250 * time.Millisecond
	// packetsPause is the time after which blocked packets are tried again.
	packetsPause = 5 * time.Second
	// pingPatience is how long the ack of a ping counts. Behind a full queue it
	// takes longer than a probe waits.
	pingPatience = 3 * time.Second
	// maxUnanswered limits what unanswered pings say about the round trip, because
	// they may be lost. It is the initial timeout of RFC 8085, section 3.1.1.
	maxUnanswered = time.Second
	// minPatience plus two round trips is how long streams may make no progress
	// before the member is asked.
	minPatience = 100 * time.Millisecond
)

// status says whether a member answers.
type status uint8

const (
	answering status = iota // as far as this node knows
	unreached               // the fault may be that of this node, or of its busy network
	silent                  // other members answer, so its host is gone or its process stalls
	ended                   // its host refuses connections
)

// reach is what inquiries have found out about the process of a member at its
// address. The zero value assumes the best.
type reach struct {
	status    status
	noPackets bool          // streams work, but packets do not pass in both directions
	roundTrip time.Duration // as of the latest inquiry or Ordered batch
	hedge     hedge
	detour    detour
	waited    time.Duration // by the ping that ended the latest inquiry, or 0
	inquiry   *inquiry      // in progress, or nil
	askedAt   time.Time     // when the latest inquiry has ended
}

// inquiry is a question to a member. Link.mu guards the fields below done.
type inquiry struct {
	to     swim.Peer
	shares bool            // see Member.Shares
	path   context.Context // peer.path when it began
	began  time.Time
	done   chan struct{} // closed at its end

	gap       time.Duration // between two pings
	missed    int           // pings without an ack
	hasDialed bool          // Options.Hello is sent, or has been
	hasResult bool          // that has ended, with the error streamErr
	streamErr error
	hasAck    bool // the member has acknowledged any message since the inquiry began
	witnessed bool // another member has answered
}

// Doubt is called if a member has not answered a message in time.
func (l *Link) Doubt(name string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if p := l.find(name); p != nil {
		l.askAfter(p, askPause)
	}
}

// RoundTrip returns the round trip to a member, including the time in the
// network's queues. Doubt measures it anew. It is 0 before Start.
func (l *Link) RoundTrip(name string) time.Duration {
	core := l.startedCore()
	if core == nil {
		return 0
	}
	roundTrip := core.RoundTrip(name)
	l.mu.Lock()
	defer l.mu.Unlock()
	if p := l.find(name); p != nil {
		return max(roundTrip, p.pingDelay())
	}
	return roundTrip
}

// updateRoundTrip sets and returns p.roundTrip. l.mu is not held.
func (l *Link) updateRoundTrip(p *peer, name string) time.Duration {
	roundTrip := l.core.RoundTrip(name)
	l.mu.Lock()
	defer l.mu.Unlock()
	p.roundTrip = roundTrip
	return roundTrip
}

// pingDelay returns what the latest inquiry shows about the round trip. That
// follows a growing queue sooner than the core's filtered estimate.
func (r *reach) pingDelay() (delay time.Duration) {
	if time.Since(r.askedAt) < pingPatience {
		delay = r.waited
	}
	if r.inquiry != nil {
		delay = max(delay, min(time.Since(r.inquiry.began), maxUnanswered))
	}
	return delay
}

// Answers returns false if a member was found not to answer, even through a
// relay. It does not wait, but asks such a member again.
func (l *Link) Answers(name string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	p := l.find(name)
	if p == nil || p.status == answering {
		return true
	}
	l.askAfter(p, askPause)
	return l.isRelayed(p)
}

// PacketsPass returns false if a member was found to answer only over streams, or
// if all members do.
func (l *Link) PacketsPass(name string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	p := l.find(name)
	return p == nil || l.packetsPass(p)
}

// packetsPass implements PacketsPass. l.mu is held.
func (l *Link) packetsPass(p *peer) bool {
	if p.noPackets {
		l.askAfter(p, packetsPause)
	}
	return !p.noPackets && !onlyStreamsWork(l.core.Contact())
}

// GetsPackets returns false while all members answer this node only over streams.
func (l *Link) GetsPackets() bool { return !onlyStreamsWork(l.Contact()) }

// IsFar returns true if many members are in another region.
func (l *Link) IsFar() bool { return l.Contact().AcksAreSlow }

func onlyStreamsWork(own extension.Contact) bool { return own.PacketsFail && !own.ProbeFailed }

// watchProgress is called before a stream begins. l.mu is held.
func (l *Link) watchProgress(p *peer) {
	if !p.isStreaming() {
		p.progressAt = time.Now()
	}
	if !p.hasTimer {
		p.hasTimer = true
		time.AfterFunc(p.patience(), func() { l.checkProgress(p) })
	}
}

// checkProgress asks a member whose streams make no progress.
func (l *Link) checkProgress(p *peer) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !p.isStreaming() || p.isGone {
		p.hasTimer = false
		return
	}
	wait := p.patience() - time.Since(p.progressAt)
	if wait <= 0 {
		l.askAfter(p, askPause)
		wait = p.patience()
	}
	time.AfterFunc(wait, func() { l.checkProgress(p) })
}

func (p *peer) isStreaming() bool { return p.ordered.streams+p.short.streams+p.long.streams > 0 }

// stalled returns the time for which streams have made no progress.
func (p *peer) stalled() time.Duration {
	if !p.isStreaming() {
		return 0
	}
	return time.Since(p.progressAt)
}

func (p *peer) patience() time.Duration { return minPatience + 2*p.roundTrip }

// noteAck records that a member has acknowledged a message. l.mu is held.
func (l *Link) noteAck(p *peer) {
	p.hedge.noteAck()
	p.progressAt = time.Now()
	if p.inquiry != nil {
		p.inquiry.hasAck = true
	}
	l.setStatus(p, answering)
}

// setStatus changes the status of a member. l.mu is held.
func (l *Link) setStatus(p *peer, s status) {
	if s == answering {
		p.detour = detour{}
	}
	if s == p.status {
		return
	}
	if p.status == silent {
		l.ordered += p.ordered.size
	}
	if s == silent {
		l.ordered -= p.ordered.size
	}
	p.status = s
	l.startSender(p, &p.short)
	l.startSender(p, &p.long)
}

// askAfter asks a member, unless an inquiry has ended within pause. l.mu is held.
func (l *Link) askAfter(p *peer, pause time.Duration) {
	if time.Since(p.askedAt) >= pause {
		l.ask(p)
	}
}

// ask returns the inquiry in progress, or begins one. l.mu is held.
func (l *Link) ask(p *peer) *inquiry {
	if p.inquiry == nil {
		q := &inquiry{began: time.Now(), to: p.Peer, shares: p.Shares, path: p.currentPath(l.opts.Stopping), done: make(chan struct{})}
		p.inquiry = q
		l.spawn(func() { l.inquire(p, q) })
	}
	return p.inquiry
}

// inquire carries out an inquiry. While the stream has no result, it lasts until
// a ping is answered.
func (l *Link) inquire(p *peer, q *inquiry) {
	defer close(q.done)
	ctx, cancel := context.WithCancel(q.path)
	defer cancel()
	gap := max(minPingGap, l.updateRoundTrip(p, q.to.Name)/pingsPerRoundTrip)
	l.during(p, q, func() { q.gap = gap })
	for ctx.Err() == nil {
		var pause time.Duration
		l.during(p, q, func() { pause = l.sendQuestions(ctx, cancel, p, q) })
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return
		}
		afterwards := func() {}
		if !l.during(p, q, func() { afterwards = l.judge(p, q) }) {
			return
		}
		afterwards()
	}
}

// during calls f with l.mu held, unless the inquiry is over. It reports whether
// the inquiry was in progress.
func (l *Link) during(p *peer, q *inquiry, f func()) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if p.inquiry != q || q.path.Err() != nil {
		return false
	}
	f()
	return true
}

// sendQuestions sends the next ping and what goes with it, and returns how long
// to wait for answers. An ack calls end. l.mu is held.
func (l *Link) sendQuestions(ctx context.Context, end func(), p *peer, q *inquiry) time.Duration {
	l.spawn(func() {
		sentAt := time.Now()
		if l.core.Ping(ctx, q.to, pingPatience) {
			l.during(p, q, func() {
				l.conclude(p, answering, false)
				p.waited = time.Since(sentAt)
			})
			end()
		}
	})
	l.searchRelay(p, q)
	if q.missed >= pingsPerRoundTrip && !q.hasDialed {
		q.hasDialed = true
		l.spawn(func() { l.sendHello(ctx, p, q) })
	}
	if q.hasDialed && !q.witnessed && !q.hasAck {
		if witness := l.anyAnswering(func(other *peer) bool { return other != p }); witness != nil {
			to := witness.Peer
			l.spawn(func() { l.askWitness(ctx, p, q, to) })
		}
	}
	if q.missed >= checkPings {
		return max(q.gap, askPause)
	}
	return q.gap
}

// sendHello tries a stream.
func (l *Link) sendHello(ctx context.Context, p *peer, q *inquiry) {
	err := l.core.SendStream(ctx, q.to, l.opts.Hello, helloOptions(q.shares))
	l.during(p, q, func() {
		q.hasResult, q.streamErr = true, err
		if err == nil {
			l.noteAck(p)
		}
	})
}

func helloOptions(shares bool) extension.StreamOptions {
	return extension.StreamOptions{Compression: wire.Uncompressed, RequireAck: shares}
}

// anyAnswering returns a random matching member that answers, or nil. l.mu is
// held.
func (l *Link) anyAnswering(matches func(*peer) bool) *peer {
	for _, p := range l.peers {
		if matches(p) && p.Shares && p.status == answering {
			return p
		}
	}
	return nil
}

// askWitness records whether another member answers.
func (l *Link) askWitness(ctx context.Context, p *peer, q *inquiry, witness swim.Peer) {
	var answers bool
	if l.core.Contact().PacketsFail {
		answers = l.core.SendStream(ctx, witness, l.opts.Hello, helloOptions(true)) == nil
	} else {
		answers = l.core.Ping(ctx, witness, pingPatience)
	}
	l.during(p, q, func() { q.witnessed = q.witnessed || answers })
}

// judge is called when a ping is missed. l.mu is held. The result must be called
// without it.
func (l *Link) judge(p *peer, q *inquiry) (afterwards func()) {
	q.missed++
	if q.missed < checkPings {
		return func() {}
	}
	s := q.verdict()
	if s == ended && l.isRelayed(p) { // a firewall refuses the connections
		s = silent
	}
	if s == answering || q.hasResult {
		l.conclude(p, s, s == answering || p.noPackets)
	} else {
		l.setStatus(p, s)
	}
	switch s {
	case ended:
		return func() { l.opts.Ended(q.to.Name) }
	case silent:
		return p.takeLate()
	}
	return func() {}
}

// verdict returns the status of a member that has missed all pings.
func (q *inquiry) verdict() status {
	switch {
	case errors.Is(q.streamErr, extension.ErrRefused):
		return ended
	case q.hasAck:
		return answering
	case q.witnessed:
		return silent
	}
	return unreached
}

// conclude ends the inquiry of a member. l.mu is held.
func (l *Link) conclude(p *peer, s status, noPackets bool) {
	l.setStatus(p, s)
	p.noPackets, p.inquiry, p.askedAt = noPackets, nil, time.Now()
	p.waited = 0
}

// takeLate empties p.watched, and returns a function that calls Late of its
// messages.
func (p *peer) takeLate() func() {
	var late []func()
	for p.watched.Len() > 0 {
		m := p.watched.Remove(p.watched.Front()).(*pending)
		m.watch = nil
		late = append(late, m.Late)
	}
	return func() { callAll(late) }
}
