package broadcast

import (
	"slices"
	"time"
)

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
	// newBytesPerSecond is the share of new broadcasts in that, with the default
	// RetransmitMult. Among few members a send has fewer packets, and a burst
	// would otherwise arrive two to four times as fast as in a larger cluster.
	newBytesPerSecond = bytesPerSecond / 4
	// burstTime is how long unused bytes are saved.
	burstTime = time.Second / 2
)

// A pacer decides when the node may send. It has three token buckets:
//
//	bucket    rate                               capacity
//	sends     sendsPerInterval / GossipInterval  burstSends
//	bytes     bytesPerSecond                     its rate * burstTime
//	newBytes  newBytesPerSecond                  its rate * burstTime
//
// A send may begin while none is in debt, and is paid for afterwards, when its
// size is known.
type pacer struct {
	interval time.Duration // GossipInterval
	began    time.Time     // polls follow it after whole intervals

	sends, bytes, newBytes bucket
}

// volume is the size of a send.
type volume struct {
	packets, bytes int
	newBytes       int // of first transmissions, counted only among few members

	// The next send waits for a whole gap, or it could overtake the forwards of
	// this one. So changes of package cluster in a row mostly keep their order.
	isOrdered bool
}

// gap returns the time between two sends at the sustained rate.
func (p *pacer) gap() time.Duration { return p.interval / sendsPerInterval }

// spend pays for a send. One that found no messages is free.
func (p *pacer) spend(now time.Time, sent volume, isBacklog bool) {
	if sent.packets == 0 {
		return
	}
	cost, capacity := p.gap(), (burstSends-1)*p.gap()
	if sent.isOrdered {
		capacity = 0
	}
	if isBacklog {
		cost = p.gap() / backlogPackets * time.Duration(sent.packets)
	}
	p.sends.spend(now, cost, capacity)
	p.newBytes.spend(now, time.Second*time.Duration(sent.newBytes)/newBytesPerSecond, burstTime)
	p.spendBytes(now, sent.bytes)
}

// spendBytes pays for packets that only the bucket of bytes limits.
func (p *pacer) spendBytes(now time.Time, bytes int) {
	p.bytes.spend(now, time.Second*time.Duration(bytes)/bytesPerSecond, burstTime)
}

// A demand says how soon a source needs the next send. The more urgent one is
// greater.
type demand int

const (
	none       demand = iota // it has nothing, and wakes the node when it does
	poll                     // only a call shows what it has: once per interval
	retransmit               // the ring has each message, so the rest can wait for half an interval
	more                     // it probably has messages that members lack: after a gap
	backlog                  // its messages fill several packets: at once
	woken                    // it has announced a new message: at once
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
	return latest(sentAt.Add(delay), p.sends.paidAt, p.bytes.paidAt, p.newBytes.paidAt)
}

// A bucket is a token bucket whose tokens are units of time. The zero value is
// full.
type bucket struct {
	paidAt time.Time // until then it is in debt
}

// spend takes cost from a bucket that saves up to capacity.
func (b *bucket) spend(now time.Time, cost, capacity time.Duration) {
	b.paidAt = latest(b.paidAt, now.Add(-capacity)).Add(cost)
}

func latest(times ...time.Time) time.Time { return slices.MaxFunc(times, time.Time.Compare) }
