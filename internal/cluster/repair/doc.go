// Package repair has the conversation in which two members find the entries in
// which their copies of one space differ, and send them to each other. It is
// the guarantee behind the hints of package spread. After the digests of the
// two copies have turned out to differ:
//
//	Buckets    →   one digest for each bucket of keys
//	           ←   Hashes of each entry in the buckets that differ
//	Requested  →   the entries that the other member lacks; if they are many or
//	               large, only their Hashes, and the other member requests them
//	Want       →   the keys of the entries that this member lacks
//	           ←   Requested
//
// Loading a map thus takes about six round trips, and 24 extra bytes per key.
// If two versions of an entry cross, the older one is ignored on arrival. A
// [Comparer] takes each step, and returns a [Result]. It changes no entries,
// and does not decide when or with whom a comparison begins.
package repair
