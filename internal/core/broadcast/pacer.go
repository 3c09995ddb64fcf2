package broadcast

import (
	"slices"
	"sync"
	"time"

	"github.com/memberlist/memberlist/internal/util/tokens"
)

const (
	// sendsPerInterval is the sustained rate of sends, per GossipInterval: one
	// in 20 ms by default. Broadcasts that are queued in between share packets. A
	// raised Config.BroadcastRate multiplies it.
	sendsPerInterval = 10
	// burstSends is how many sends may follow each other at once, after a pause.
	burstSends = 4
	// backlogPackets is how many packets of a backlog count as one send, at
	// defaultRate. That allows 650 per second, a little more than that rate. So the
	// bytes of a burst are spread out, and do not overflow a receiver's socket
	// buffer.
	backlogPackets = 13

	// defaultRate is in bytes per second. It is three times the rate of membership
	// broadcasts, because an application may write all the time.
	defaultRate = 576 << 10
	// One in newShare bytes is of a new broadcast, with the default RetransmitMult.
	// Among few members a send has fewer packets, and a burst would otherwise
	// arrive two to four times as fast as in a larger cluster.
	newShare = 4
	// burstTime is how long unused bytes are saved at defaultRate.
	burstTime = time.Second / 2
)

// rates are the sustained rates of a node, in bytes per second.
type rates struct {
	bytes, newBytes float64
	raise           float64 // how many times Config.BroadcastRate exceeds defaultRate; at least 1
}

// ratesOf returns the rates for a Config.BroadcastRate. Without one, they are at
// least what gossip rounds would carry, with so many bytes in each interval.
func ratesOf(broadcastRate int, roundBytes float64, interval time.Duration) rates {
	if broadcastRate > 0 {
		rate := float64(broadcastRate)
		return rates{rate, rate / newShare, max(1, rate/defaultRate)}
	}
	var rounds float64
	if interval > 0 {
		rounds = roundBytes / interval.Seconds()
	}
	return rates{max(defaultRate, rounds), max(defaultRate/newShare, rounds), 1}
}

// A pacer decides when the node may send. It has three token buckets:
//
//	bucket    rate                capacity
//	sends     rates.raise / gap   burstSends
//	bytes     rates.bytes         its rate * savingTime
//	newBytes  rates.newBytes      its rate * savingTime
//
// A send may begin while none is in debt, and is paid for afterwards, when its
// size is known.
type pacer struct {
	interval time.Duration // GossipInterval
	began    time.Time     // polls follow it after whole intervals
	rates    rates

	sends, newBytes tokens.Bucket

	mu    sync.Mutex // guards bytes, from which a Direct spends too
	bytes tokens.Bucket
}

// volume is the size of a send.
type volume struct {
	packets, bytes int
	newBytes       int // of first transmissions, counted only among few members

	// The next send waits for a whole gap, or it could overtake the forwards of
	// this one. So changes of package cluster in a row mostly keep their order.
	isOrdered bool
}

// gap returns the time between two sends at the sustained rate, unless that is
// raised.
func (p *pacer) gap() time.Duration { return p.interval / sendsPerInterval }

// backlogRate returns the packets per second of a backlog.
func (p *pacer) backlogRate() float64 {
	return backlogPackets / p.gap().Seconds() * p.rates.bytes / defaultRate
}

// savingTime returns how long unused bytes are saved. A low rate stands for a slow
// link, whose queue overflows if a burst exceeds that rate for long.
func (p *pacer) savingTime() time.Duration {
	return time.Duration(float64(burstTime) * min(1, p.rates.bytes/defaultRate))
}

// spend pays for a send. One that found no messages is free.
func (p *pacer) spend(now time.Time, sent volume, isBacklog bool) {
	if sent.packets == 0 {
		return
	}
	gap := p.gap()
	if !isBacklog && !sent.isOrdered {
		gap = time.Duration(float64(gap) / p.rates.raise)
	}
	cost, capacity := gap, (burstSends-1)*gap
	if sent.isOrdered {
		capacity = 0
	}
	if isBacklog {
		cost = tokens.Cost(sent.packets, p.backlogRate())
	}
	p.sends.Spend(now, cost, capacity)
	p.newBytes.Spend(now, tokens.Cost(sent.newBytes, p.rates.newBytes), p.savingTime())
	p.spendBytes(now, sent.bytes)
}

// spendBytes pays for packets that only the bucket of bytes limits. It is safe for
// concurrent use.
func (p *pacer) spendBytes(now time.Time, bytes int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.bytes.Spend(now, tokens.Cost(bytes, p.rates.bytes), p.savingTime())
}

// bytesPaidAt returns until when the bucket of bytes is in debt.
func (p *pacer) bytesPaidAt() time.Time {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.bytes.PaidAt()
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
	return latest(sentAt.Add(delay), p.sends.PaidAt(), p.bytesPaidAt(), p.newBytes.PaidAt())
}

func latest(times ...time.Time) time.Time { return slices.MaxFunc(times, time.Time.Compare) }
