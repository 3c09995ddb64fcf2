package status

import (
	"time"

	"github.com/memberlist/memberlist/cluster"
	"github.com/memberlist/memberlist/internal/util/text"
)

const (
	// maxEntries is the maximum number of entries of each map on the page. A
	// map may have hundreds of thousands, and each update of the page sends
	// them.
	maxEntries = 100
	// maxValue is the maximum number of characters of a value on the page. It
	// is one line, of a value that may have 1 MiB.
	maxValue = 80
)

// SharedData returns sections for the shared data of a node of package cluster.
// One section lists its maps and topics. The other section shows the first 100
// entries of each map, with shortened values. Call node.Start first:
//
//	status.Handler(node.Memberlist(), status.SharedData(node)...)
func SharedData(node *cluster.Node) []Section {
	return []Section{
		{Name: "Maps and topics", Rows: func() any { return spaceRows(node) }},
		{Name: "Shared entries", Rows: func() any { return entryRows(node) }},
	}
}

// spaceRow is a row of the section "Maps and topics". A space is a map or a
// topic.
type spaceRow struct {
	Kind  string `json:"kind"`
	Name  string `json:"name"`
	Keys  int    `json:"keys"`
	Bytes int    `json:"bytes"`
}

// spaceRows returns the maps and topics of a node.
func spaceRows(node *cluster.Node) []spaceRow {
	rows := []spaceRow{}
	for _, s := range node.Inspect(0) { // 0: without entries
		if s.Kept {
			s.Kind = "kept map"
		}
		rows = append(rows, spaceRow{s.Kind, text.Printable(s.Name), s.Len, s.Bytes})
	}
	return rows
}

// entryRow is a row of the section "Shared entries".
type entryRow struct {
	Map     string `json:"map"`
	Key     string `json:"key"`
	Value   string `json:"value"`
	Bytes   int    `json:"bytes"`
	Version uint64 `json:"version"` // for programs; the page shows Written instead
	Written string `json:"written"`
	Writer  string `json:"writer"`
}

// entryRows returns the first entries of each map.
func entryRows(node *cluster.Node) []entryRow {
	rows := []entryRow{}
	for _, s := range node.Inspect(maxEntries) {
		for _, e := range s.Entries {
			rows = append(rows, entryRow{
				Map: text.Printable(s.Name), Key: text.Printable(e.Key), Value: shorten(e.Value),
				Bytes: len(e.Value), Version: e.Version, Written: written(e.Version), Writer: text.Printable(e.Writer),
			})
		}
	}
	return rows
}

// written returns the time that the version of an entry stands for, in the node's
// time zone like all times on the page. The versions of default values are
// below those of all times, so that they lose.
func written(version uint64) string {
	at := time.UnixMicro(int64(version))
	if at.UTC().Year() == 1970 {
		return "as a default"
	}
	return at.Format("2006-01-02 15:04:05.000 MST")
}

// shorten returns the beginning of a value as printable text.
func shorten(value string) string {
	const maxBytes = 4 * maxValue // a character has up to 4 bytes in UTF-8
	text := []rune(text.Printable(value[:min(len(value), maxBytes)]))
	if len(value) <= maxBytes && len(text) <= maxValue {
		return string(text)
	}
	return string(text[:min(len(text), maxValue)]) + "…"
}
