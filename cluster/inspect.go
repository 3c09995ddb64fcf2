package cluster

import (
	"cmp"
	"slices"
	"strings"

	"github.com/memberlist/memberlist/internal/shared/replica"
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
	Version uint64 // grows with each change of the key; usually the time in microseconds since 1970
	Writer  string // the member that wrote the value
}

// Inspect describes all maps, member maps and topics that are open on this
// node. It returns up to maxEntries entries of each map. The status page uses
// Inspect.
func (n *Node) Inspect(maxEntries int) (spaces []SpaceInfo) {
	n.mu.Lock()
	for _, space := range n.store.Spaces() {
		spaces = append(spaces, inspect(space))
	}
	n.mu.Unlock()
	for i := range spaces {
		s := &spaces[i]
		slices.SortFunc(s.Entries, func(a, b EntryInfo) int { return strings.Compare(a.Key, b.Key) })
		s.Entries = slices.Clone(s.Entries[:min(max(0, maxEntries), len(s.Entries))]) // a copy does not keep the other entries in memory
	}
	slices.SortFunc(spaces, func(a, b SpaceInfo) int {
		return cmp.Or(strings.Compare(a.Kind, b.Kind), strings.Compare(a.Name, b.Name))
	})
	return spaces
}

// inspect describes a space (a map, member map or topic), with all entries.
func inspect(space *replica.Space) SpaceInfo {
	s := SpaceInfo{Kind: [...]string{"map", "member map", "topic"}[space.Kind], Name: space.Name}
	for key, v := range space.All {
		s.Len++
		s.Bytes += len(key) + len(v.Data)
		if space.Kind != replica.Topic {
			s.Entries = append(s.Entries, EntryInfo{Key: key, Value: v.Data, Version: v.Version, Writer: v.Writer})
		}
	}
	return s
}
