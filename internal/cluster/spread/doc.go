// Package spread brings changes to the other members quickly, without a
// guarantee. Small ones go to each member, with later [Copies] along a ring. The
// others pass through a [Burst], which collects them only under load, and go over
// streams along a [Tree]. If those are small and few, they are also gossiped: see
// [Gossip]. Package repair finds what these ways lose.
//
// The package does not look into the entries that it carries, and of the
// members it knows only the list that it is given.
package spread
