package runner

import (
	"slices"
	"sync"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/shards"
	"github.com/memberlist/memberlist/internal/util/task"
)

// driver tells some Shards of a group about the time and the members. Those whose timers
// are aligned share one, so a node wakes as often for 30 KVs as for one. Other Shards
// have their own, because a large count could delay the renewals of leases.
//
// The zero value has no Shards. A driver is safe for concurrent use.
type driver struct {
	following sync.Once

	mu    sync.Mutex // no other lock is taken while it is held
	all   []*Shards  // is replaced, never modified
	timer *time.Timer
	isSet bool          // the timer will call tick
	due   time.Duration // of the timer, on the clock of the shards
}

func (d *driver) add(s *Shards) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.all = append(slices.Clip(d.all), s)
}

func (d *driver) list() []*Shards {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.all
}

// wakeBy makes sure that tick is called no later than at some time.
func (d *driver) wakeBy(at, now time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	switch {
	case !d.isSet || at < d.due:
		d.isSet, d.due = true, at
	case d.due >= now: // otherwise the computer may have been suspended, which stops the timer
		return
	}
	if d.timer == nil {
		d.timer = time.AfterFunc(d.due-now, d.tick)
	} else {
		d.timer.Reset(d.due - now)
	}
}

// tick handles the timers that are due.
func (d *driver) tick() {
	d.mu.Lock()
	d.isSet = false
	d.mu.Unlock()
	d.each((*Shards).tickIfDue)
}

// each calls f for all Shards, which share a Pending.
func (d *driver) each(f func(*Shards, *Pending)) {
	var out Pending
	all := d.list()
	for _, s := range all {
		f(s, &out)
	}
	all[0].group.Flush(&out)
}

// start is called when any of the Shards starts.
func (d *driver) start(tasks *task.Group) {
	d.following.Do(func() { tasks.Go(d.follow) })
}

// follow passes changes of members to the machines and reports problems, until
// the node is closed.
func (d *driver) follow() {
	g := d.list()[0].group
	ticker := time.NewTicker(d.list()[0].opts.ProbeInterval)
	defer ticker.Stop()
	for ticks := 0; ; {
		v := g.host.View()
		d.each(func(s *Shards, out *Pending) {
			if ticks >= shards.SettleIntervals-1 { // just before the machine would settle
				s.postponeIfDeaf()
			}
			s.stepInto(out, (*shards.Machine).Tick)
		})
		select {
		case <-v.Outdated:
		case <-ticker.C:
			ticks++
			for _, s := range d.list() {
				s.review()
			}
		case <-g.roster.closing.Done():
			return
		}
	}
}
