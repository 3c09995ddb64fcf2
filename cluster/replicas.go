package cluster

// This file finds out whether a starting node reaches the replicas that have not
// answered it: see replica.Member.Reached.

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/replica"
	"github.com/memberlist/memberlist/internal/core/join"
)

// reachReplicasPause is the time before each round. Most starts have ended by then.
const reachReplicasPause = 2 * time.Second

// keepReachingReplicas calls reachReplicas until ctx is done.
func (n *Node) keepReachingReplicas(ctx context.Context) {
	for {
		select {
		case <-time.After(reachReplicasPause):
			n.reachReplicas(ctx)
		case <-ctx.Done():
			return
		}
	}
}

// reachReplicas tries a few of the unreached replicas. Their answers can take a packet
// or a stream, so both must pass.
func (n *Node) reachReplicas(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, n.reachPatience())
	defer cancel()
	var asks sync.WaitGroup
	for _, member := range n.replicasToReach() {
		asks.Go(func() {
			if _, err := n.joiner().UsesAddress(ctx, member); err == nil && n.getsAck(ctx, member) {
				n.updateStore(func(store *replica.Member, t replica.Time) { store.Reached(t, member.Name) })
			}
		})
	}
	asks.Wait()
}

// replicasToReach returns up to askedForReach random ones of the unreached replicas.
func (n *Node) replicasToReach() []join.Peer {
	n.mu.Lock()
	names := n.store.UnreachedReplicas()
	n.mu.Unlock()
	members := slices.DeleteFunc(n.joiner().Holders.Members(), func(p join.Peer) bool { return !slices.Contains(names, p.Name) })
	n.rand.Shuffle(len(members), func(i, j int) { members[i], members[j] = members[j], members[i] })
	return members[:min(len(members), askedForReach)]
}
