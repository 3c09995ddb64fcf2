package main

import (
	"fmt"
	"testing"
)

func TestSetChangesOnlyItsCell(t *testing.T) {
	const layout = "| other | a |\n|---|--:|\n| 3 | kept |\n\ntext\n\n| t | a | b |\n|---|---|--:|\n| 30 | kept | kept |\n| 3 | kept | %s |\n\n| t | b |\n|---|---|\n%s"
	d := parseDocument(fmt.Sprintf(layout, "old", ""))
	for _, f := range []figure{{"t", "3", "b", "new"}, {"t", "99", "b", "added"}, {"t", "5", "unknown", "x"}, {"unknown", "3", "a", "x"}} {
		d.set(f)
	}
	if want := fmt.Sprintf(layout, "new", "| 99 | added |\n"); d.String() != want {
		t.Errorf("got\n%v\nwant\n%s", d, want)
	}
}

func TestTablesOf(t *testing.T) {
	d := tablesOf([]figure{{"t", "x", "a", "1"}, {"u", "x", "a", "2"}, {"t", "y", "a", "3"}, {"t", "x", "b", "4"}})
	const want = "| t | a | b |\n|---|--:|--:|\n| x | 1 | 4 |\n| y | 3 |  |\n\n| u | a |\n|---|--:|\n| x | 2 |\n\n"
	if d.String() != want {
		t.Errorf("got\n%v\nwant\n%s", d, want)
	}
}
