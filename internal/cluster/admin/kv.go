package admin

import (
	"context"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/kv"
)

// KVs gives the command and package status the KVs of a node, without a name in the API.
// The Delegate of the Memberlist of a cluster.Node implements it.
type KVs interface {
	// KVCalls returns the calls that the node has made, sorted by the name of the KV.
	KVCalls() []KVCalls
	// AskVoters asks the voters of each open KV for their state. The result is sorted by
	// name. It takes up to AskTimeout.
	AskVoters(ctx context.Context) []KVVoters
	// VisitKV opens a KV on a visitor that has started, as a client of the voters that
	// the members announce. It returns nil if no member has opened the KV. Call it once.
	VisitKV(name string) (KVClient, error)
}

// KVClient calls a KV.
type KVClient interface {
	// Call has the errors of the methods of cluster.KV.
	Call(ctx context.Context, key string, req kv.Request) (kv.State, error)
	// Owner returns the member to which a key is assigned, or "".
	Owner(key string) string
}

// KVCalls describes the calls of a KV that have returned on one node.
type KVCalls struct {
	Name       string
	Operations []Operation // those that were called
	Buckets    [16]uint64  // the durations, as in memberlist.Histogram
}

// Operation describes the calls of one operation.
type Operation struct {
	Name    string
	Results map[string]uint64 // the number of calls, if it is not 0
	Time    time.Duration     // the sum of their durations
}
