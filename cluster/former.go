package cluster

// This file tells a node that restarts while it is cut off from one that restarts first
// after a stop of all members. Both miss the replicas of their previous process. But only
// in the second case do the hosts of those replicas show that no process runs there.

import (
	"context"
	"errors"
	"maps"
	"net/netip"
	"slices"
	"sync/atomic"

	"github.com/memberlist/memberlist/internal/cluster/replica"
	"github.com/memberlist/memberlist/internal/core/extension"
	"github.com/memberlist/memberlist/internal/core/swim"
	"github.com/memberlist/memberlist/internal/util/task"
)

// maxRecordedAddrs limits dirRecord.Addrs, which is written with each change of the
// members. A member of a larger cluster has no use for running alone.
const maxRecordedAddrs = 100

// recordMembers keeps the record's HasMet and Addrs current, until the node closes.
func (n *Node) recordMembers() {
	for v := range n.views(n.closing) {
		living := make(map[string]netip.AddrPort)
		for _, m := range v.members {
			if m.Name != n.conf.Name && m.Status != Visiting {
				living[m.Name] = m.Addr
			}
		}
		n.mu.RLock()
		record, replicas := n.disk.record, n.store.ReplicasToSave()
		n.mu.RUnlock()
		hasMet := record.HasMet != nil && *record.HasMet || len(living)+len(replicas) > 0
		addrs := addrsToRecord(living, replicas, record.Addrs)
		if record.HasMet == nil || hasMet != *record.HasMet || !maps.Equal(addrs, record.Addrs) {
			n.updateRecord(func(r *dirRecord) { r.HasMet, r.Addrs = &hasMet, addrs })
		}
	}
}

// addrsToRecord returns the addresses of the living members, and those of other replicas
// that are recorded already.
func addrsToRecord(living map[string]netip.AddrPort, replicas []string, recorded map[string]netip.AddrPort) map[string]netip.AddrPort {
	addrs := maps.Clone(living)
	for _, name := range replicas {
		if addr, ok := recorded[name]; ok && !addrs[name].IsValid() {
			addrs[name] = addr
		}
	}
	if len(addrs) > maxRecordedAddrs {
		return nil
	}
	return addrs
}

// dropStoppedReplicas makes the store forget the replicas of the previous process if all
// have stopped, and reports whether it has. It takes up to twice Config.ProbeTimeout.
func (n *Node) dropStoppedReplicas(ctx context.Context) bool {
	n.mu.RLock()
	names, addrs := n.store.FormerReplicas(), n.disk.record.Addrs
	n.mu.RUnlock()
	if len(names) == 0 || slices.ContainsFunc(names, func(name string) bool { return !addrs[name].IsValid() }) {
		return false
	}
	var mayRun atomic.Bool
	task.ForEach(names, maxRecordedAddrs, func(_ int, name string) {
		if !n.isVacant(ctx, swim.Peer{Name: name, Addr: addrs[name]}) {
			mayRun.Store(true)
		}
	})
	if mayRun.Load() {
		return false
	}
	n.updateStore(func(store *replica.Member, _ replica.Time) { store.FormerStopped(names) })
	return true
}

// isVacant reports whether a member's host refuses connections, and nothing answers a
// ping there. A sidecar can refuse connections although the process runs.
func (n *Node) isVacant(ctx context.Context, member swim.Peer) bool {
	core := n.host.Load().Core
	dialing, cancel := context.WithTimeout(ctx, n.conf.ProbeTimeout)
	defer cancel()
	err := core.SendStream(dialing, member, replica.EmptyMessage(), extension.StreamOptions{})
	return errors.Is(err, extension.ErrRefused) && !core.Ping(ctx, member, 0) && ctx.Err() == nil
}
