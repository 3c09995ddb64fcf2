package broadcast

const (
	// minAllowance holds a burst of about 800 small writes. A state wastes less
	// than half a second of full packets with it.
	minAllowance = 256
	// maxAllowance takes about half a minute at the default rate.
	maxAllowance = 16 << 10
)

// An allowance is the number of packets that a source may fill at full speed
// until it runs dry. It protects the network from a GetBroadcasts that returns
// the application's state in every call, and so looks like an endless backlog.
//
// It grows like the congestion window in TCP's slow start (RFC 5681, section
// 3.1): it doubles each time the source runs dry within it, and falls back to
// the minimum when the source does not. So a queue earns the maximum with a few
// writes, and a state earns nothing. The zero value is the minimum.
type allowance struct {
	doublings int
	announced int64 // packets that PollBroadcasts has added since the source was dry
	free      int64 // packets of a batch since then
	used      int64 // packets since the source was dry; never more than the limit
	overran   bool  // it was used up, and no later backlog has ended within it
}

func (a *allowance) limit() int64 { return minAllowance<<a.doublings + a.announced + a.free }

func (a *allowance) isUsedUp() bool { return a.used >= a.limit() }

// spend counts a packet. One that looks like a part of a batch is free, up to
// maxAllowance. A state loses this credit when it has overrun it.
func (a *allowance) spend(isBatch bool) {
	if isBatch && !a.overran && a.free < maxAllowance {
		a.free++
	}
	a.used = min(a.used+1, a.limit())
	a.overran = a.overran || a.isUsedUp()
}

// renew is called when the source is dry.
func (a *allowance) renew() {
	switch {
	case a.isUsedUp():
		a.doublings = 0
	case a.used > 0:
		a.overran = false
		if minAllowance<<a.doublings < maxAllowance {
			a.doublings++
		}
	}
	a.announced, a.free, a.used = 0, 0, 0
}

// extend adds the packets for announced broadcasts.
func (a *allowance) extend(packets int64) { a.announced += packets }
