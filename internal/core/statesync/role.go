package statesync

// This file answers whether a node keeps the application's state. The user declares
// that for this node, and each push/pull says it of its sender. An empty state may
// show that a declaration is missing, but it makes nobody less of a holder: an
// application's state can be empty.

import (
	"sync"
	"sync/atomic"

	"github.com/memberlist/memberlist/internal/core/wire"
)

// Role is what a node does with the application's state.
type Role uint8

// The roles.
const (
	Stateless Role = iota // it has no Delegate, or Config.Stateless
	Visitor               // it needs the state to be ready, but leaves soon
	Stateful              // it needs the state, and gives it to new nodes
)

// NeedsState reports whether a node is ready only with the state.
func (r Role) NeedsState() bool { return r != Stateless }

// isHolder reports whether the sender of a message is Stateful and has the
// cluster's state. A node that cannot say, such as one of hashicorp/memberlist,
// counts as such a sender.
func isHolder(theirs *wire.State) bool { return theirs.Features&wire.FeatureNoState == 0 }

// mayInherit reports whether writes are safe with the sender of a message. Its word
// is not enough for that: it must also have shown a state.
func mayInherit(theirs *wire.State) bool { return isHolder(theirs) && len(theirs.User) > 0 }

// showing is what the application of this node has shown of its state.
type showing struct {
	latest    atomic.Bool // the latest call of LocalState has returned something
	inJoin    atomic.Bool // one for a join has
	hasMerged atomic.Bool // a call of MergeRemoteState has returned
	warning   sync.Once
}

// noteLocalState records a result of Delegate.LocalState. hadMerged is the value of
// showing.hasMerged before the call.
func (s *Syncer) noteLocalState(user []byte, join, hadMerged bool) {
	s.shown.latest.Store(len(user) > 0)
	switch {
	case !join:
	case len(user) > 0:
		s.shown.inJoin.Store(true)
	case hadMerged && !s.shown.inJoin.Load() && s.Role() == Stateful:
		s.shown.warning.Do(func() {
			s.Log.Warn("this node has merged a state, but Delegate.LocalState returns none for a join: a new member may be ready and empty",
				"fix", "if this node does not keep the state, set Config.Stateless; with package cluster, do not use it as a seed")
		})
	}
}
