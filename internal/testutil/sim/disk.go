package sim

import (
	"slices"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/replica"
)

// saveInterval is how often a node writes its changes to the disk. Package
// cluster does it more often: it loses at most the changes of the last second.
const saveInterval = time.Second

// rewriteEvery is the number of writes after which all records are replaced.
const rewriteEvery = 40

// disk is the disk of a host. It survives the process that uses it.
type disk struct {
	owner   string // name of the node that has stored the records
	records [][]byte
	writes  int
	skew    time.Duration // error of the host's clock
	// stored has the entries that the process had at the latest write, for the
	// check in restore.
	stored map[string]keyVersion
}

// save writes the changes of a node to its disk, and schedules the next write.
func (d *shared) save() {
	n := d.node
	if n.gone {
		return
	}
	n.sim.After(saveInterval, d.save)
	if n.stalls.paused {
		return
	}
	k := d.disk
	n.currentHost().disk = k // the node may have moved to another host
	k.skew = d.skew
	if !d.member.HasUnsaved() && k.writes > 0 && n.sim.steps%16 != 0 {
		return
	}
	k.writes++
	k.stored = make(map[string]keyVersion)
	d.step(func(m *replica.Member, t replica.Time) {
		records := m.Unsaved(t).Records
		k.records = append(k.records, records...)
		if k.writes%rewriteEvery == 0 {
			k.records = slices.Collect(m.All(t))
		}
		for key := range d.spaces[replica.Map].All { // the end of the step may change them again
			k.stored[key] = d.lookup(replica.Map, key)
		}
	})
	if h := n.sim.hooks; h != nil && h.disk != nil {
		k.records = h.disk(k.records)
	}
}

// restore reads the records of the previous process with the same name. It checks
// that all stored entries are there.
func (d *shared) restore() {
	n := d.node
	h := n.currentHost()
	previous := h.disk
	h.disk = &disk{owner: n.Name}
	d.disk = h.disk
	defer n.sim.After(saveInterval, d.save)
	if previous == nil || previous.owner != n.Name {
		return
	}
	n.sim.faults[Restored]++
	d.skew, h.disk.records = previous.skew, previous.records
	var r replica.Restorer
	for _, record := range previous.records {
		if err := r.Add(record); err != nil {
			n.sim.violate(n, "", invSharedStored, "cannot read its disk: %v", err)
		}
	}
	d.step(func(m *replica.Member, t replica.Time) { _ = m.Restore(t, &r) })
	d.restored = previous.stored
	for key, want := range d.restored {
		if got := d.lookup(replica.Map, key); want.isLost(got) {
			n.sim.violate(n, "", invSharedStored, "has version %d of %s after a restart, not %d", got.Version, key, want.Version)
		}
	}
}
