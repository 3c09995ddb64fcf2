package status

import "github.com/memberlist/memberlist/cluster"

// store is a cluster.StoreInfo on the page. Sizes are in bytes.
type store struct {
	Limit      int   `json:"limit"`
	Live       int   `json:"live"`
	Tombstones int   `json:"tombstones"`
	Evictable  int   `json:"evictable"`
	Kept       int   `json:"kept"`
	Retention  int64 `json:"retention"` // in microseconds
}

// storeOf returns the memory of a node's shared data.
func storeOf(node *cluster.Node) *store {
	s := node.InspectStore()
	return &store{
		Limit: s.MaxBytes, Live: s.LiveBytes, Tombstones: s.TombstoneBytes, Evictable: s.EvictableBytes,
		Kept: s.KeptBytes, Retention: s.TombstoneRetention.Microseconds(),
	}
}
