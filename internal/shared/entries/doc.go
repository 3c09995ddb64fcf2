// Package entries holds a member's copy of shared maps: the latest known entry
// of each key, their order and their lifetimes. It knows no other members and
// no messages. A [Store] changes a [Map], and reports each [Event] as a value.
//
// # Which change wins
//
// Each change gets a version once, and the entry with the higher version
// replaces the other one. With equal versions, the higher name of the writer
// wins, then a deletion, then the higher value. See order.go.
//
// The version is the writer's clock in microseconds since 1970, or a little
// more than the version that it replaces, whichever is higher. So a member can
// always replace a value that it has received. This is a hybrid logical clock
// (Kulkarni et al., "Logical Physical Clocks", 2014) for each key: a wrong
// clock affects only the keys that were written with it.
//
// A member that lacks the data of the others must not replace what it has not
// seen. [Map.Writes] says what its changes become:
//
//   - While it waits for the data, drafts, which only it sees. When the data has
//     arrived, a draft is ignored if its key has a value that the application has
//     not seen, or a later deletion. Otherwise it is published. See draft.go.
//   - If there is nobody to ask, weak changes, whose versions are below all
//     ordinary ones.
//
// In a member map, only the member with the name of the key may write it, and
// it overrides each entry for that key that others send. In a topic, each key
// is written once. See merge.go and topic.go.
//
// # When a key is forgotten
//
// A key that was deleted or has expired is remembered, so that an older value
// cannot return:
//
//	TombstoneTTL  after the deletion of a value
//	TombstoneTTL  if an older value would have lived longer, or a member is absent
//	ShortTTL      otherwise, for the messages that are on their way
//
// Afterwards, its version is kept a little longer, unless memory is scarce.
// Then the key is forgotten, and any value for it is new. [Map.Forgotten] tells
// a member that returns later which of its entries may have been deleted. See
// expire.go.
//
// An entry with a lifetime is passed on with its age, so clocks need not agree.
package entries
