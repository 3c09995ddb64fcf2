package statesync

// This file tells a Stateless node whether it may be cut off from the state. Only
// push/pulls show which members keep that.

import (
	"slices"
	"strings"
	"sync"

	"github.com/memberlist/memberlist/internal/core/swim"
	"github.com/memberlist/memberlist/internal/core/wire"
	"github.com/memberlist/memberlist/internal/util/address"
)

// maxHolders is enough that a few crashes do not take all known holders.
const maxHolders = 8

// holders has the latest nodes that had the cluster's state in a push/pull, or were
// getting it. It is safe for concurrent use.
type holders struct {
	mu    sync.Mutex
	names []string // the latest is last; "" stands for those whose name is not known
}

// note records the other side of a push/pull, given its state. name may be "".
func (h *holders) note(name string, theirs *wire.State) {
	keepsState := isHolder(theirs) || theirs.Features&wire.FeatureExpectsState != 0
	if !keepsState || len(theirs.Rows) == 0 { // an empty request says nothing of its sender
		return
	}
	if name == "" && len(theirs.Rows) == 1 { // a new node knows only itself
		name = strings.Clone(theirs.Rows[0].Name) // the memory of the state is reused
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.names = append(slices.DeleteFunc(h.names, func(known string) bool { return known == name }), name)
	h.names = h.names[max(0, len(h.names)-maxHolders):]
}

// nameOf returns the name of a node that has sent rows, or "". A join usually knows
// only its address.
func nameOf(p swim.Peer, rows []wire.Row) string {
	isSender := func(r wire.Row) bool {
		return r.State == int(swim.Alive) && address.FromBytes(r.Addr, r.Port) == p.Addr
	}
	if i := slices.IndexFunc(rows, isSender); p.Name == "" && i >= 0 {
		return strings.Clone(rows[i].Name) // the memory of the state is reused
	}
	return p.Name
}

// MayHaveLostHolders reports whether the cluster has had members that keep the state,
// and all of them may be among the failed ones.
func (s *Syncer) MayHaveLostHolders(members *swim.Machine) bool {
	isAlive := func(name string) bool {
		member, isKnown := members.Lookup(name)
		return isKnown && member.State == swim.Alive
	}
	s.holders.mu.Lock()
	defer s.holders.mu.Unlock()
	return members.NumFailed() > 0 && len(s.holders.names) > 0 && !slices.ContainsFunc(s.holders.names, isAlive)
}
