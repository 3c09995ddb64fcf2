package workload

// This file has the situations in which the network fails for a while.

import (
	"fmt"
	"time"
)

const (
	outageRate = 3 // writes per second; the writes of each side fit into maxNews
	// ObserveTime is how long the members run after an outage.
	ObserveTime = time.Minute
	// FlapPhases is the number of outages of Flapping, plus the pauses between them.
	FlapPhases = 7
)

// A Fault is a way in which the network fails. Most concern the last member.
type Fault struct {
	Name string
	// Repeats is true if it consists of several outages.
	Repeats bool
	last    func(c *cluster, length time.Duration) // returns when it is over
}

// The faults.
var (
	Unplugged = Fault{Name: "unplugged", last: unplug}
	Halves    = Fault{Name: "halves", last: splitInHalves}
	Deaf      = Fault{Name: "deaf", last: cutOneWay(func(last, other string) (from, to string) { return other, last })}
	Mute      = Fault{Name: "mute", last: cutOneWay(func(last, other string) (from, to string) { return last, other })}
	Flapping  = Fault{Name: "flapping", Repeats: true, last: flap}
	Rebooted  = Fault{Name: "rebooted", last: reboot}
)

// For returns the situation in which the fault lasts for so long. The members write
// before, during and after it.
func (f Fault) For(length time.Duration) Situation {
	s := Situation{Name: fmt.Sprintf("outage-%s-%v", f.Name, length), Periodic: true, Lossy: true, Fault: f, Outage: length, runs: 5}
	s.play = func(c *cluster) {
		time.Sleep(20 * time.Second) // until the periodic push/pulls begin
		c.resetTotals()
		stop := c.keepWriting(outageRate)
		time.Sleep(CatchUpTime)
		c.outage.began = time.Now()
		f.last(c, length)
		c.outage.ended = time.Now()
		time.Sleep(2 * CatchUpTime)
		stop()
		time.Sleep(ObserveTime - time.Since(c.outage.ended))
	}
	return s
}

// RackReturns cuts three members off for so long that they suspect many others. Its
// figures cover only the seconds after their return, in which the repairs are due.
var RackReturns = Situation{Name: "rack-returns", Lossy: true, Outage: 6 * time.Second, runs: 10, play: returnRack}

func returnRack(c *cluster) {
	heal := c.separate(c.members[c.Members-3:]...)
	time.Sleep(c.Situation.Outage)
	heal()
	c.resetTotals()
	time.Sleep(2 * CatchUpTime)
}

// An outage is the time of a fault. It is zero if there was none.
type outage struct{ began, ended time.Time }

// affects reports whether a write was made during the outage, or before the members
// could find each other again.
func (o outage) affects(w *write) bool {
	return !w.at.Before(o.began) && w.at.Before(o.ended.Add(CatchUpTime))
}

// repairTime returns the time from the end of the outage until the members had each
// write that it affects, or ObserveTime. It needs cluster.mu.
func (c *cluster) repairTime(members []*member) (longest time.Duration) {
	for number, w := range c.writes {
		if !c.outage.affects(w) {
			continue
		}
		for _, m := range members {
			at := m.arrival(number).at
			if at.IsZero() {
				return ObserveTime
			}
			longest = max(longest, min(at.Sub(c.outage.ended), at.Sub(w.at)))
		}
	}
	return longest
}

// writeAndWait lets the first and the last member write, however short the fault is.
func (c *cluster) writeAndWait(length time.Duration) {
	c.write(c.members[0], smallWrite)
	c.write(c.members[c.Members-1], smallWrite)
	time.Sleep(length)
}

// separate cuts some members off from the others.
func (c *cluster) separate(members ...*member) (heal func()) {
	var names []string
	for _, m := range members {
		names = append(names, m.node.Name())
	}
	c.network.Partition([][]string{names})
	return func() { c.network.Partition(nil) }
}

func unplug(c *cluster, length time.Duration) {
	heal := c.separate(c.members[c.Members-1])
	c.writeAndWait(length)
	heal()
}

func splitInHalves(c *cluster, length time.Duration) {
	var half []*member
	for _, i := range c.random.Perm(c.Members)[:c.Members/2] {
		half = append(half, c.members[i])
	}
	heal := c.separate(half...)
	c.writeAndWait(length)
	heal()
}

func cutOneWay(direction func(last, other string) (from, to string)) func(*cluster, time.Duration) {
	return func(c *cluster, length time.Duration) {
		cut := lan
		cut.Cut = true
		for _, other := range c.members[:c.Members-1] {
			from, to := direction(c.members[c.Members-1].node.Name(), other.node.Name())
			c.network.Set(from, to, cut)
		}
		c.writeAndWait(length)
		c.network.SetAll(lan)
	}
}

// flap unplugs a member four times.
func flap(c *cluster, length time.Duration) {
	for phase := range FlapPhases {
		if phase%2 == 0 {
			unplug(c, length/FlapPhases)
		} else {
			time.Sleep(length / FlapPhases)
		}
	}
}

// reboot lets a host go silent, and return with a new process of the same name.
func reboot(c *cluster, length time.Duration) {
	old := c.members[c.Members-1]
	old.silent.Store(true)
	time.Sleep(spreadTime) // its own writes are not the subject
	heal := c.separate(old)
	old.end()
	old.leaving.Store(true)
	c.write(c.members[0], smallWrite)
	time.Sleep(length)
	heal()
	c.join(c.startAs(old.index), c.members[:1])
}
