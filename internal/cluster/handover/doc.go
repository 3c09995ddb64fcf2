// Package handover makes sure that another member has the changes of this one.
// They are confirmed whenever a member turns out to have the same digest. While
// a [Ticket] waits for that, a [Tracker] makes attempts, each a comparison over
// a stream:
//
//	this member                     the other member
//	Digests, with a token      →
//	                           ←    its Digests; if they are equal, the attempt ends
//	Buckets                    →
//	                           ←    the Hashes in those that differ
//	Requested: what it lacks   →
//	                           ←    a Receipt for each message
//
// For [Tracker.Confirm], any member with the space will do. [Tracker.Deliver]
// names one.
//
// A member that is closing confirms nothing, because its data is about to be
// lost, too.
package handover
