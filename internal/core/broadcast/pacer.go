package broadcast

import "time"

const (
	// sendsPerInterval is the sustained rate of sends, per GossipInterval: one
	// in 20 ms by default. Broadcasts that are queued in between share packets.
	sendsPerInterval = 10
	// burstSends is how many sends may follow each other at once, after a pause.
	burstSends = 4
	// backlogPackets is how many packets of a backlog count as one send. That
	// allows 650 per second, a little more than bytesPerSecond. So the bytes of
	// a burst are spread out, and do not overflow a receiver's socket buffer.
	backlogPackets = 13

	// bytesPerSecond is the sustained rate of broadcasts. It is three times that
	// of membership broadcasts, because an application may write all the time.
	bytesPerSecond = 576 << 10
	// burstTime is how long unused bytes are saved.
	burstTime = time.Second / 2
)

// A pacer decides when the node may send. It has two token buckets:
//
//	bucket  rate                               capacity
//	sends   sendsPerInterval / GossipInterval  burstSends
//	bytes   bytesPerSecond                     bytesPerSecond * burstTime
//
// A send may begin while neither is in debt, and is paid for afterwards, when
// its size is known.
type pacer struct {
	interval     time.Duration // GossipInterval
	began        time.Time     // polls follow it after whole intervals
	sends, bytes bucket
}

// gap returns the time between two sends at the sustained rate.
func (p *pacer) gap() time.Duration { return p.interval / sendsPerInterval }

// spend pays for a send. One that found no messages is free.
func (p *pacer) spend(now time.Time, sent volume, isBacklog bool) {
	if sent.packets == 0 {
		return
	}
	cost := p.gap()
	if isBacklog {
		cost = p.gap() / backlogPackets * time.Duration(sent.packets)
	}
	p.sends.spend(now, cost, (burstSends-1)*p.gap())
	p.bytes.spend(now, time.Second*time.Duration(sent.bytes)/bytesPerSecond, burstTime)
}

// volume is the size of a send.
type volume struct{ packets, bytes int }

// A bucket is a token bucket whose tokens are units of time. The zero value is
// full.
type bucket struct {
	paidAt time.Time // until then it is in debt
}

// spend takes cost from a bucket that saves up to capacity.
func (b *bucket) spend(now time.Time, cost, capacity time.Duration) {
	b.paidAt = later(b.paidAt, now.Add(-capacity)).Add(cost)
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// A demand says how soon a source needs the next send. The more urgent one is
// greater.
type demand int

const (
	none       demand = iota // it has nothing, and wakes the node when it does
	poll                     // only a call shows what it has
	retransmit               // the ring has each message, so the rest matters only if packets are lost
	more                     // it has messages that some members still lack
	backlog                  // its messages fill several packets
	woken                    // it may have a new message
)

// due returns when a demand is served, if the latest send was at the given time.
// Polls keep their rhythm: after a broadcast all members would otherwise poll at
// the same time, and the next write would wait longer.
func (p *pacer) due(d demand, sentAt time.Time) time.Time {
	var delay time.Duration
	switch d {
	case poll:
		delay = p.interval - sentAt.Sub(p.began)%p.interval
	case retransmit:
		delay = p.interval / 2
	case more:
		delay = p.gap()
	}
	return later(sentAt.Add(delay), later(p.sends.paidAt, p.bytes.paidAt))
}
