// Package replica implements a member's copy of the data that all members of a
// cluster share. The data consists of spaces. A [Space] is a map, a map with
// one value per member, or a topic.
//
// A [Store] is a pure state machine like the one of package swim. Inputs are
// calls of the application, messages of other members and the passing of time.
// Each input carries the time at which it happens. What has to be sent, and
// which keys have changed, is collected in an [Output]. The store reads no
// clock, takes no lock and starts no goroutine. A [Member] adds the rules that
// decide when data is compared with other members, and with which of them.
//
// # Versions
//
// The version of an entry is the writer's clock in microseconds since 1970, or a
// little more than the version that it replaces, whichever is larger. The entry
// with the larger version replaces the other one. So a member can always
// replace a value that it has received, even if its clock is slow. If the
// versions are equal, the entry whose writer has the larger name wins. If the
// writer is the same as well, a deletion wins over a value, and a larger value
// over a smaller one.
//
// This is a hybrid logical clock (Kulkarni et al., "Logical Physical Clocks",
// 2014) for each key. A wrong clock or a forged version affects only the keys
// that were written with it.
//
// # Expiry
//
// Entries with a lifetime are sent together with their age, so clocks need not
// agree. When a value expires, each member replaces it by a tombstone with the
// same version. A tombstone marks its key as deleted.
//
// A tombstone has a lifetime as well. After that, it is no longer sent or
// counted in digests. It is kept for another eighth of the lifetime, but at
// least for a minute, to reject older versions that arrive late.
//
// # Restarts
//
// A member can store its entries on disk, with their versions: see
// [Store.Unsaved] and [Store.Restore]. After a restart, it compares the restored
// entries with those of the other members. So older versions are replaced. If the
// others may have forgotten a deletion, it discards older entries: see origin.go.
//
// # Spreading
//
// Small changes are broadcast. Every member that did not know a change forwards
// it. For a large value, only a notice is broadcast. Members fetch the value
// from the member that announced it, and then announce it themselves.
//
// Anti-entropy repairs what was lost: at intervals, each member begins a
// comparison with a random other member. First they compare a digest of each
// space. If the digests of a space differ, they compare digests of buckets of
// keys, and then the hashes of the entries in the buckets that differ. They
// send each other only the entries that differ.
package replica
