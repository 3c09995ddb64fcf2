package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/memberlist/memberlist/internal/testutil/sim"
)

// variant is a variant of the protocol: SWIM with some components of Lifeguard.
type variant struct {
	name  string   // value of the flag -parts
	title string   // name in tables and plots
	parts sim.Part // the components of Lifeguard
}

// apply enables only the components of Lifeguard that belong to the variant.
func (v *variant) apply(s *sim.Settings) { s.LimitLifeguard(v.parts) }

var allVariants = []variant{
	{"swim", "SWIM", 0},
	{"probe", "LHA-Probe", sim.LHAProbe},
	{"suspicion", "LHA-Suspicion", sim.LHASuspicion},
	{"buddy", "Buddy System", sim.Buddy},
	{"lifeguard", "Lifeguard", sim.Lifeguard},
}

// parseVariants parses the flag -parts: a comma-separated list of variants.
func parseVariants(text string) (list []variant, err error) {
	if text == "all" {
		return allVariants, nil
	}
	for name := range strings.SplitSeq(text, ",") {
		named := func(v variant) bool { return v.name == strings.TrimSpace(name) }
		at := slices.IndexFunc(allVariants, named)
		switch {
		case at < 0:
			return nil, fmt.Errorf("unknown -parts %q: must be swim, probe, suspicion, buddy, lifeguard or all", name)
		case slices.ContainsFunc(list, named):
			return nil, fmt.Errorf("-parts contains %q twice", name)
		}
		list = append(list, allVariants[at])
	}
	return list, nil
}

// lifeguard pauses the affected nodes for the duration -anomaly. If -interval
// is not 0, it pauses them repeatedly, with this time between two pauses.
func lifeguard(t *trial) {
	victims := t.pick(t.task.victims)
	for _, n := range victims {
		t.faulty[n.Name] = true
	}
	for _, n := range victims {
		t.deaths.begin(t.sim.Now(), n.Name, t.healthy())
		switch {
		case t.task.interval > 0:
			n.StallRepeatedly(t.task.anomaly, t.task.interval, t.frozen)
		case t.frozen:
			n.Pause() // stops the timers and delays messages
			t.sim.After(t.task.anomaly, n.Resume)
		default:
			n.DelayMessages() // only delays messages
			t.sim.After(t.task.anomaly, n.DeliverDelayed)
		}
	}
}

// measurePauses measures two times for each paused member: until the first
// healthy member declares it dead, and until all healthy members have done so.
func (t *trial) measurePauses(r *result) {
	_, byFirst := t.deaths.detectionTimes()
	_, byAll := t.deaths.spreadTimes("")
	byFirst.name, byAll.name = firstDeath, fullDeath
	r.series = append(r.series, byFirst, byAll)
}

// Names of the series that the Lifeguard table shows.
const (
	firstDeath = "paused member first declared"
	fullDeath  = "paused member declared by all healthy"
)
