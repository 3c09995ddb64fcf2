package cluster

// Owners returns the names of the members that are responsible for a key, for
// example to cache it. There are count names, or fewer if fewer members serve:
// see Member.Serves. The first one is the main owner, and the others can replace
// it. Owners does not wait for the lock of the shared data.
//
// All members that know the same members return the same names. When a member
// joins, leaves or fails, only keys change their owner that it owns then or has
// owned before. If members have set Options.Zone, the owners are in different
// zones as far as possible.
//
// While members change, two of them can return different names for about a
// second, and on a faulty network for as long as that lasts. So a member can
// receive requests for a key that it does not own: it should answer them. Shards
// runs work on only one member at a time.
//
// A member of version 499da43 knows no status. While the cluster has one, all
// members except visitors are owners, so that old and new members agree.
//
// Before Start and after Close, there are no owners.
func (n *Node) Owners(key string, count int) []string {
	return n.view().owners.Owners(key, count)
}
