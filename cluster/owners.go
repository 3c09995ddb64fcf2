package cluster

import (
	"maps"

	"github.com/memberlist/memberlist/internal/cluster/owners"
)

// Owners returns the names of the members that are responsible for a key, for
// example to cache it. There are count names, or fewer if fewer members serve:
// see Member.Serves. The first one is the main owner, and the others can
// replace it. Owners does not wait for the lock of the shared data.
//
// All members that know the same members return the same names. When a member
// joins, leaves or fails, only keys change their owner that it owns then or has
// owned before. If members have set Config.Zone, the owners are in different
// zones as far as possible.
//
// While members change, two of them can return different names for about a
// second, and on a faulty network for as long as that lasts. So a member can
// receive requests for a key that it does not own: it should answer them.
// Shards runs work on only one member at a time.
//
// Before Start and after Close, there are no owners. To exclude members such as
// gateways, use [Node.OwnersWithTags].
func (n *Node) Owners(key string, count int) []string {
	return n.view().owners.Owners(key, count)
}

// OwnersWithTags is like [Node.Owners], but selects among the members that have
// all these tags, with exactly these values. So a gateway can find the owners
// of a key without owning any:
//
//	node.OwnersWithTags(key, 2, map[string]string{"role": "cache"})
//
// The health of the other members does not matter: if no member with the tags
// is healthy, those that are Unhealthy own the keys. A [Filter] with these
// tags and the status Serving follows the same rule.
func (n *Node) OwnersWithTags(key string, count int, tags map[string]string) []string {
	return n.view().ownersWith(tags).Owners(key, count)
}

// taggedOwners is the table of the members of a view that have some tags.
type taggedOwners struct {
	tags  map[string]string
	table *owners.Table
}

// maxTaggedOwners is the number of these tables that a view keeps. Programs
// have a few roles, and each call searches the list.
const maxTaggedOwners = 16

// ownersWith returns the table of the members that have these tags.
func (v *view) ownersWith(tags map[string]string) *owners.Table {
	var known []taggedOwners
	if p := v.tagged.Load(); p != nil {
		known = *p
	}
	for _, t := range known {
		if maps.Equal(t.tags, tags) {
			return t.table
		}
	}
	group := v.withTags(tags)
	table := ownersAmong(group)
	if len(group) > 0 { // the view of closed nodes is shared, so it must not change
		known = append([]taggedOwners{{maps.Clone(tags), table}}, known[:min(len(known), maxTaggedOwners-1)]...)
		v.tagged.Store(&known)
	}
	return table
}
