package workload

import (
	"math/bits"
	"slices"
	"time"
)

const (
	// CatchUpTime is the time in which a member must get the writes that it
	// lacks after a join or a stall.
	CatchUpTime = 3 * time.Second
	// spreadTime is ample for gossip to carry a write or a join to all.
	spreadTime = time.Second
)

// Figures are the results of a cell with one library, summed over its runs.
type Figures struct {
	Writes   int
	InOutage int // those of them that were made during an outage
	// Due counts for each write the other members that were in the cluster
	// from before it until the end. Delivered counts those that got it.
	Due, Delivered int
	// Missed counts the others, unless a push/pull has overtaken the write, or a
	// shutdown has interrupted it.
	Missed  int
	Damaged int // received messages that nobody has sent in this form
	Heard   int // pairs of a member and another one whose status it has got

	// Stale counts the messages that have done harm because they came late: see
	// replay.go. Replayed leaves out those that have waited in a lone member's queue.
	Stale, Replayed int

	// Starts counts the members that joined the running cluster, and Stalls
	// those that were paused. Incomplete counts those of both that lacked a
	// write after CatchUpTime.
	Starts, Stalls, Incomplete int

	// Packets and Bytes are what a member has received by UDP: for each write,
	// or without writes in each second.
	Packets, Bytes float64
	StateCalls     int // of LocalState, except at members that leave
	Busiest        int // those of them at the member with the most in each run

	Leaves    int
	LeaveTime time.Duration // the longest
	Handovers int           // leaves in which LocalState was called
	Needless  int           // those of them by members that had never written
	Warnings  int           // leaves with the warning that writes may be lost
	// Lost counts the writes of members that have left which no other member
	// got. Unwarned counts those of them whose writer did not warn.
	Lost, Unwarned int

	// These are sorted.
	delays  []time.Duration // for each write that no outage affects, until the last delivery
	repairs []time.Duration // for each outage; none if some members have no state
}

// Share returns the percentage of the due deliveries that took place.
func (f Figures) Share() float64 {
	if f.Due == 0 {
		return 100
	}
	return 100 * float64(f.Delivered) / float64(f.Due)
}

// Delay returns a percentile of the time from a write to its last delivery.
func (f Figures) Delay(percentile int) time.Duration { return percentileOf(f.delays, percentile) }

// Repair returns the median time from the end of an outage until all members have
// each write. It is at most a minute.
func (f Figures) Repair() time.Duration { return percentileOf(f.repairs, 50) }

func percentileOf(sorted []time.Duration, percentile int) time.Duration {
	if len(sorted) == 0 {
		return 0
	}
	return sorted[(len(sorted)-1)*percentile/100]
}

// addTo adds the results of the run to f.
func (c *cluster) addTo(f *Figures) {
	survivors := c.serving()
	c.mu.Lock()
	defer c.mu.Unlock()
	for number, w := range c.writes {
		if delay := f.addWrite(number, w, survivors); delay > 0 && !c.outage.affects(w) {
			f.delays = append(f.delays, delay)
		}
		if c.isLost(number) {
			f.addLoss(w)
		}
	}
	slices.Sort(f.delays)
	for _, m := range c.members {
		f.Heard += bits.OnesCount64(m.heard.Load())
		if !m.back.IsZero() {
			c.addReturn(f, m)
		}
		if m.leaving.Load() {
			f.addLeave(m, slices.ContainsFunc(c.writes, func(w *write) bool { return w.writer == m }))
		}
	}
	f.Damaged += int(c.damaged.Load())
	c.addStateCalls(f)
	c.addTraffic(f)
	if c.Situation.Outage > 0 {
		c.addOutage(f, survivors)
	}
}

func (c *cluster) addStateCalls(f *Figures) {
	most := 0
	for _, m := range c.members {
		calls := int(m.stateCalls.Load())
		f.StateCalls += calls
		most = max(most, calls)
	}
	f.Busiest += most
}

func (c *cluster) addOutage(f *Figures, survivors []*member) {
	for _, w := range c.writes {
		if !w.at.Before(c.outage.began) && w.at.Before(c.outage.ended) {
			f.InOutage++
		}
		f.Stale += w.harms
		if !w.stranded {
			f.Replayed += w.harms
		}
	}
	if !c.Kind.Has(LacksState) {
		f.repairs = append(f.repairs, c.repairTime(survivors))
		slices.Sort(f.repairs)
	}
}

func (c *cluster) addTraffic(f *Figures) {
	units := float64(len(c.writes))
	if units == 0 {
		units = time.Since(c.since).Seconds()
	}
	units *= float64(c.Members * c.Situation.Runs())
	f.Packets += float64(c.packets.Load()) / units
	f.Bytes += float64(c.bytes.Load()) / units
}

// addWrite returns the time until the write's last delivery, or 0.
func (f *Figures) addWrite(number int, w *write, survivors []*member) (delay time.Duration) {
	f.Writes++
	for _, m := range survivors {
		if m == w.writer || w.at.Before(m.ready.Add(spreadTime)) {
			continue
		}
		f.Due++
		if at := m.arrival(number).at; !at.IsZero() {
			f.Delivered++
			delay = max(delay, at.Sub(w.at))
		} else if !w.overtaken && !w.interrupted {
			f.Missed++
		}
	}
	return delay
}

// isLost reports whether a write has left the cluster with its writer.
func (c *cluster) isLost(number int) bool {
	writer := c.writes[number].writer
	return writer.leaving.Load() && !slices.ContainsFunc(c.members, func(m *member) bool {
		return m != writer && !m.arrival(number).at.IsZero()
	})
}

func (f *Figures) addLoss(w *write) {
	f.Lost++
	if !w.writer.warned.Load() {
		f.Unwarned++
	}
}

func (f *Figures) addLeave(m *member, hasWritten bool) {
	f.Leaves++
	f.LeaveTime = max(f.LeaveTime, m.leaveTime)
	if m.leaveStates.Load() > 0 {
		f.Handovers++
		if !hasWritten {
			f.Needless++
		}
	}
	if m.warned.Load() {
		f.Warnings++
	}
}

// addReturn adds a member that has joined or stalled.
func (c *cluster) addReturn(f *Figures, m *member) {
	if m.index >= c.Members {
		f.Starts++
	} else {
		f.Stalls++
	}
	if c.lacksWrite(m) {
		f.Incomplete++
	}
}

// lacksWrite reports whether a member lacked a write CatchUpTime after it was
// back. Writes that were still spreading do not count, nor later ones that a
// push/pull has overtaken.
func (c *cluster) lacksWrite(m *member) bool {
	deadline := m.back.Add(CatchUpTime)
	for number, w := range c.writes {
		if w.at.After(deadline.Add(-spreadTime)) || w.overtaken && w.at.After(m.back) {
			continue
		}
		if at := m.arrival(number).at; at.IsZero() || at.After(deadline) {
			return true
		}
	}
	return false
}
