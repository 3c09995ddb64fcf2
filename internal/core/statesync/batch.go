package statesync

// This file keeps a new node from sending a large state back to its seeds.
//
// Memberlist.Join begins with ten addresses. If those answer quickly, LocalState
// already returns their state for the others, and each request would hold a copy.
// So a later join that overlaps with others repeats an earlier request, as if all
// had begun together.

import (
	"sync/atomic"

	"github.com/memberlist/memberlist/internal/core/wire"
)

// A Batch is the joins of one call of Memberlist.Join. The zero value is ready for
// use. Other joins have a nil one.
type Batch struct {
	request atomic.Pointer[request] // nil until keepRequest has kept one
}

// request is the application's part of a request.
type request struct {
	user    []byte
	holding wire.Features
}

// keepRequest records the request of a join whose response is large, unless it
// offers the cluster's state. A seed can become ready with such a request, so it
// must not be older than that seed's process.
func (b *Batch) keepRequest(user []byte, holding wire.Features) {
	if b != nil && holding&wire.FeatureNoState != 0 {
		b.request.Store(&request{user, holding})
	}
}

// earlierRequest returns the request to repeat, or nil.
func (b *Batch) earlierRequest() *request {
	if b == nil {
		return nil
	}
	return b.request.Load()
}
