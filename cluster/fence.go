package cluster

// This file makes the writes of a shard's former owner lose. Package shards decides
// until when a node may write, and with which versions.

import (
	"context"

	"github.com/memberlist/memberlist/internal/cluster/replica"
)

// ownedKey describes a key to the owner of its shard.
type ownedKey struct {
	version uint64 // of the next change
	// isInherited means that this run of the shard has not written the key's value or
	// tombstone. No majority may have it, and it may have a rival on another member.
	isInherited bool
}

// changeAsOwner is like change, for the callback or handler with the context ctx. Only
// the lease of its own shard restricts it. After ErrShardLost, f has not run.
func (h *handle) changeAsOwner(ctx context.Context, key string, f func(*replica.Member, replica.Time, ownedKey) error) error {
	lease, hasVoters := h.node.serving.group.OwnLease(ctx)
	check := h.node.serving.group.CheckWrite
	if hasVoters {
		check = lease.CheckWrite
	}
	return h.changeIf(check, func(store *replica.Member, t replica.Time) error {
		e := h.space.Find(key)
		isInherited := hasVoters && e != nil && (e.Writer != store.Self || e.Version <= lease.Epoch)
		return f(store, t, ownedKey{h.space.NextVersion(t, store.Self, key), isInherited})
	})
}
