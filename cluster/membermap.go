package cluster

import (
	"context"
	"iter"
	"reflect"

	"github.com/memberlist/memberlist/internal/cluster/replica"
)

// MemberMap holds one value per member, which only that member can set. The
// value is not stored on disk. It is removed one minute after the member has
// left or failed, or when the member restarts and sets none. With over 128
// maps, it can stay in a map that the member does not reopen. All methods are
// safe for concurrent use.
type MemberMap[T any] struct{ handle }

// OpenMemberMap opens the member map with this name, which has 1 to 64 bytes.
// Opening it again with the same type returns the same data. If the name is
// invalid, Start and Set return [ErrInvalidName].
func OpenMemberMap[T any](n *Node, name string) *MemberMap[T] {
	return &MemberMap[T]{open(n, replica.MemberMap, name, reflect.TypeFor[T]())}
}

// Set sets the value of this member. It returns the same errors as Map.Put.
func (m *MemberMap[T]) Set(v T) error {
	data, err := encode(v)
	if err != nil {
		return err
	}
	return m.change(func(store *replica.Member, t replica.Time) error { return store.Put(t, m.space, store.Self, data, 0) })
}

// Get returns the value of a member, like Map.Get.
func (m *MemberMap[T]) Get(member string) (v T, ok bool) {
	v, ok, _ = m.Lookup(member)
	return v, ok
}

// Lookup is like Get, but returns ErrUndecodable if the member's value cannot be
// decoded as T.
func (m *MemberMap[T]) Lookup(member string) (v T, ok bool, err error) {
	return lookup[T](&m.handle, member)
}

// Len returns the number of members that have a value.
func (m *MemberMap[T]) Len() int { return m.len() }

// All returns a snapshot of the values of all members.
func (m *MemberMap[T]) All() iter.Seq2[string, T] {
	return decodeEach[T](&m.handle, m.snapshot(m.space.ScanAll()))
}

// Watch returns the current values and then all changes, like Map.Watch. The
// key of a Change is the name of the member.
func (m *MemberMap[T]) Watch(ctx context.Context) iter.Seq[Change[T]] {
	return watch[T](m.watchKeys(ctx, ""))
}
