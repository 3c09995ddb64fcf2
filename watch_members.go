package memberlist

import (
	"bytes"
	"context"
	"iter"
	"slices"
	"strings"

	"github.com/memberlist/memberlist/internal/core/swim"
)

// WatchMembers yields the members that [Memberlist.Members] returns, sorted by
// name: first immediately, and then after each change. Unlike the method of that
// name in package cluster, it yields whole lists, not changes. Each slice belongs
// to the caller; the Nodes must not be modified. Recognize this node by its Name:
// its Node is not the result of [Memberlist.LocalNode].
//
// A slow loop skips lists, always gets the latest one, and delays nothing else.
// Its body may call any method. Several loops can run, also beside
// [Config.Events]. A loop ends when ctx is done or the node shuts down.
//
// After [Memberlist.Leave], the list lacks this node, and may be empty. A member
// that restarts with the same name, address and metadata may cause no new list. To
// notice each restart, put the process's start time into [Config.Meta].
//
// For a nil or zero Memberlist, WatchMembers yields nothing.
func (m *Memberlist) WatchMembers(ctx context.Context) iter.Seq[[]*Node] {
	return func(yield func([]*Node) bool) {
		if !m.created() {
			return
		}
		var latest []*Node
		for first := true; ctx.Err() == nil && !m.isShutdown(); first = false {
			members, version := m.sortedMembers()
			if first || !slices.EqualFunc(members, latest, sameNode) { // a change may have been undone
				latest = append(latest[:0], members...)
				if !yield(members) {
					return
				}
			}
			m.awaitMembersChange(ctx, version)
		}
	}
}

// sortedMembers returns the members sorted by name, and the version of that list.
func (m *Memberlist) sortedMembers() (members []*Node, version uint64) {
	members = make([]*Node, 0, m.engine.Len())
	m.engine.View(func(c *swim.Machine) {
		version = c.ListVersion(m.conf.ReportSuspects)
		c.Present(func(_ int, id *swim.Identity, s swim.State) {
			if id.Local { // not the result of LocalNode, to whose Meta the program may assign
				members = append(members, newNode(id, StateAlive))
			} else {
				members = append(members, publicNode(swim.Member{Identity: id, State: s}, m.conf.ReportSuspects))
			}
		})
	})
	slices.SortFunc(members, func(a, b *Node) int { return strings.Compare(a.Name, b.Name) })
	return members, version
}

// awaitMembersChange waits until the list of members has another version, ctx is
// done or the node shuts down.
func (m *Memberlist) awaitMembersChange(ctx context.Context, version uint64) {
	m.engine.Await(ctx, m.calls.Closed(), func(c *swim.Machine) bool { return c.ListVersion(m.conf.ReportSuspects) != version })
}

// sameNode reports whether two Nodes have equal fields.
func sameNode(a, b *Node) bool {
	return a == b || a.Name == b.Name && a.Addr.Equal(b.Addr) && a.Port == b.Port && bytes.Equal(a.Meta, b.Meta) && a.State == b.State &&
		a.PMin == b.PMin && a.PMax == b.PMax && a.PCur == b.PCur && a.DMin == b.DMin && a.DMax == b.DMax && a.DCur == b.DCur
}
