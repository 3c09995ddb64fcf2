// Package spread brings changes to the other members quickly, without a
// guarantee. Small ones go to each member, with later [Copies] along a ring, or
// are gossiped: see [Gossip]. Large or many ones wait in a [Burst], and go over
// streams along a [Tree]. Package repair finds what these ways lose.
//
// The package does not look into the entries that it carries, and of the
// members it knows only the list that it is given.
package spread
