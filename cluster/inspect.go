package cluster

import (
	"cmp"
	"slices"
	"strings"

	"github.com/memberlist/memberlist/internal/cluster/replica"
)

// SpaceInfo describes a map, a member map or a topic that is open on a node.
type SpaceInfo struct {
	Kind    string // "map", "member map" or "topic"
	Name    string
	Len     int         // number of keys, or of messages in the last minute
	Bytes   int         // size of all keys and encoded values
	Entries []EntryInfo // sorted by key; empty for a topic
}

// EntryInfo is an entry of a map.
type EntryInfo struct {
	Key     string
	Value   string // in the encoding in which it is sent, for example JSON
	Version uint64 // grows with each change of the key; usually the time in microseconds since 1970; 0 for a draft
	Writer  string // the member that wrote the value
}

// Inspect describes all maps, member maps and topics that are open on this
// node. It returns the maxEntries lowest keys of each map. Its cost depends on
// maxEntries, not on the number of keys, except in the first call, after many of
// the lowest keys were deleted, and if maxEntries exceeds 2,048. The status page
// uses Inspect.
func (n *Node) Inspect(maxEntries int) (spaces []SpaceInfo) {
	n.mu.Lock()
	for _, space := range n.store.Spaces() {
		spaces = append(spaces, inspect(space, maxEntries))
	}
	n.mu.Unlock()
	slices.SortFunc(spaces, func(a, b SpaceInfo) int {
		return cmp.Or(strings.Compare(a.Kind, b.Kind), strings.Compare(a.Name, b.Name))
	})
	return spaces
}

// inspect describes a space: a map, member map or topic.
func inspect(space *replica.Space, maxEntries int) SpaceInfo {
	s := SpaceInfo{Kind: [...]string{"map", "member map", "topic"}[space.Kind], Name: space.Name, Len: space.Len(), Bytes: space.Bytes()}
	if space.Kind != replica.Topic {
		for _, key := range space.FirstKeys(maxEntries) {
			v, _ := space.Get(key)
			s.Entries = append(s.Entries, EntryInfo{Key: key, Value: v.Data, Version: v.Version, Writer: v.Writer})
		}
	}
	return s
}
