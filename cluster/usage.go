package cluster

import "time"

// StoreInfo describes the memory of a node's shared data. Sizes are counted as
// for Options.MaxBytes. Put fails when LiveBytes + TombstoneBytes -
// EvictableBytes reaches MaxBytes.
type StoreInfo struct {
	MaxBytes       int // Options.MaxBytes, or its default
	LiveBytes      int // keys with values, topic messages, and what members announce
	TombstoneBytes int // deleted keys of maps
	EvictableBytes int // the part of TombstoneBytes that gives way to new entries

	// KeptBytes is the memory of the maps that the node stores for other members:
	// see SpaceInfo.Kept. It is not a part of the sizes above, and may reach twice
	// MaxBytes. From one and a half times MaxBytes on, the node takes no further map.
	KeptBytes int

	// TombstoneRetention is how long tombstones are kept. It is less than
	// Options.TombstoneTTL if tombstones were evicted. Restoring an older
	// backup can then bring deleted keys back.
	TombstoneRetention time.Duration
}

// InspectStore describes the memory of this node's shared data. The status page
// and the metrics use it.
func (n *Node) InspectStore() StoreInfo {
	if !n.isCreated() {
		return StoreInfo{}
	}
	n.mu.RLock()
	defer n.mu.RUnlock()
	u := n.store.Usage()
	return StoreInfo{
		MaxBytes: n.opts.MaxBytes, LiveBytes: u.Live, TombstoneBytes: u.Tombstones, EvictableBytes: u.Evictable,
		KeptBytes: u.Kept, TombstoneRetention: u.Retention,
	}
}
