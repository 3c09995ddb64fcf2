package main

// This file prints the entries of a map.

import (
	"bufio"
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"
	"unicode/utf8"

	"github.com/memberlist/memberlist/cluster"
	"github.com/memberlist/memberlist/internal/util/text"
)

// entry is the JSON form of an entry. A JSON string cannot hold invalid UTF-8, so
// such a key or value is also given in base64.
type entry struct {
	Key         string  `json:"key"`
	KeyBase64   []byte  `json:"key_base64,omitempty"`
	Value       string  `json:"value"`
	ValueBase64 []byte  `json:"value_base64,omitempty"`
	Writer      string  `json:"writer"`
	TTL         float64 `json:"ttl_seconds,omitempty"`
}

func newEntry(e cluster.EntryInfo) entry {
	return entry{
		Key: e.Key, KeyBase64: bytesUnlessText(e.Key), Value: e.Value, ValueBase64: bytesUnlessText(e.Value),
		Writer: e.Writer, TTL: e.TTL.Round(time.Millisecond).Seconds(),
	}
}

func bytesUnlessText(s string) []byte {
	if utf8.ValidString(s) {
		return nil
	}
	return []byte(s)
}

// printEntry is printEntries, but its JSON is an object and no array.
func (r *request) printEntry(e cluster.EntryInfo) error {
	if r.json {
		return printJSON(r.out, newEntry(e))
	}
	return r.printEntries([]cluster.EntryInfo{e})
}

// printEntries prints one line for each entry, or JSON.
func (r *request) printEntries(entries []cluster.EntryInfo) error {
	if r.json {
		all := make([]entry, len(entries))
		for i, e := range entries {
			all[i] = newEntry(e)
		}
		return printJSON(r.out, all)
	}
	out := bufio.NewWriter(r.out) // a tabwriter writes each cell by itself
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "KEY\tWRITER\tTTL\tVALUE")
	for _, e := range entries {
		fmt.Fprintf(table, "%s\t%s\t%s\t%s\n", cell(e.Key), cell(e.Writer), formatTTL(e.TTL), cell(e.Value))
	}
	return cmp.Or(table.Flush(), out.Flush())
}

// cell returns s, or a quoted Go string if a table would not show s exactly.
func cell(s string) string {
	if s == "" || strings.TrimSpace(s) != s || text.Printable(s) != s {
		return strconv.Quote(s)
	}
	return s
}

func formatTTL(ttl time.Duration) string {
	if ttl == 0 {
		return "none"
	}
	return max(ttl.Round(time.Second), time.Second).String()
}
