package main

import (
	"maps"
	"math"
	"slices"
	"time"

	"github.com/memberlist/memberlist/internal/testutil/sim"
)

// propagation records when each node learns of one event. The event is, for
// example, a crash or a change of metadata.
type propagation struct {
	began      time.Duration
	suspected  time.Duration               // time of the first suspicion after a crash; 0 if there is none
	first      time.Duration               // time at which the first node was informed; 0 if none was
	audience   map[*sim.Node]struct{}      // all nodes that should be informed
	informedAt map[*sim.Node]time.Duration // time at which each node was informed
}

// propagations has the records of all events of one kind. The identifier of a
// crash, pause or leave is the name of the member. That of an update is the new
// metadata, and that of an application message is its text.
type propagations struct {
	all    []*propagation
	latest map[string]*propagation // the latest event with each identifier
}

// begin starts recording an event. audience has the nodes that should be
// informed of it. id is the identifier of the event; see propagations.
func (p *propagations) begin(now time.Duration, id string, audience []*sim.Node) {
	x := &propagation{began: now, audience: make(map[*sim.Node]struct{}, len(audience)), informedAt: make(map[*sim.Node]time.Duration)}
	for _, n := range audience {
		x.audience[n] = struct{}{}
	}
	if p.latest == nil {
		p.latest = make(map[string]*propagation)
	}
	p.all = append(p.all, x)
	p.latest[id] = x
}

// end stops recording the latest event with the identifier id.
func (p *propagations) end(id string) { delete(p.latest, id) }

// endCrash is end for the crash of a member. A node that has never listed the
// member, because it was still joining, had nothing to learn.
func (p *propagations) endCrash(member string) {
	if x := p.latest[member]; x != nil {
		maps.DeleteFunc(x.audience, func(n *sim.Node, _ struct{}) bool {
			_, informed := x.informedAt[n]
			return !informed && !n.Ended() && !slices.Contains(n.Members(), member)
		})
	}
	p.end(member)
}

// suspected records the time of the first suspicion of a crashed member.
func (p *propagations) suspected(now time.Duration, id string) {
	if x := p.latest[id]; x != nil && x.suspected == 0 {
		x.suspected = now
	}
}

// informed records that node n was informed of the latest event with the
// identifier id.
func (p *propagations) informed(now time.Duration, id string, n *sim.Node) {
	x := p.latest[id]
	if x == nil {
		return
	}
	if _, ok := x.audience[n]; !ok {
		return
	}
	if _, ok := x.informedAt[n]; ok {
		return // n was informed before
	}
	x.informedAt[n] = now
	if x.first == 0 {
		x.first = now
	}
}

// lastInformed returns the time at which the last node was informed. ok is
// false if a running node of the audience was never informed. It is also false
// if no node at all was informed.
func (x *propagation) lastInformed() (at time.Duration, ok bool) {
	for n := range x.audience {
		informedAt, informed := x.informedAt[n]
		if !informed && !n.Ended() {
			return 0, false
		}
		at = max(at, informedAt)
	}
	return at, len(x.informedAt) > 0
}

// fractionInformed returns the time at which the given fraction of the audience
// had been informed. ok is false if that never happened.
func (x *propagation) fractionInformed(fraction float64) (at time.Duration, ok bool) {
	times := slices.Sorted(maps.Values(x.informedAt))
	count := int(math.Ceil(fraction * float64(len(x.audience))))
	if count == 0 || len(times) < count {
		return 0, false
	}
	return times[count-1], true
}

// spreadTimes returns how long after each event the nodes were informed.
// perNode has one time for each event and informed node. perEvent has one time
// for each event: until the last node was informed. The names of both series
// begin with prefix.
func (p *propagations) spreadTimes(prefix string) (perNode, perEvent series) {
	perNode = series{name: prefix + " at a node", unit: seconds}
	perEvent = series{name: prefix + " at all nodes", unit: seconds}
	for _, x := range p.all {
		for n := range x.audience {
			if at, ok := x.informedAt[n]; ok {
				perNode.add(at - x.began)
			} else if !n.Ended() {
				perNode.never++
			}
		}
		at, ok := x.lastInformed()
		perEvent.addIf(ok, at-x.began)
	}
	return perNode, perEvent
}

// detectionTimes returns two times for each crash: until the first node
// suspected the member, and until the first node declared it dead.
func (p *propagations) detectionTimes() (suspected, declared series) {
	suspected = series{name: "crash first suspected", unit: seconds}
	declared = series{name: "crash first declared", unit: seconds}
	for _, x := range p.all {
		suspected.addIf(x.suspected > 0, x.suspected-x.began)
		declared.addIf(x.first > 0, x.first-x.began)
	}
	return suspected, declared
}

// timesAfterFirst returns how much later than the first node each other node
// was informed. The result has the given name.
func (p *propagations) timesAfterFirst(name string) series {
	s := series{name: name, unit: seconds}
	for _, x := range p.all {
		for _, at := range x.informedAt {
			if at > x.first {
				s.add(at - x.first)
			}
		}
	}
	return s
}
