package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/testutil/textfile"
)

// TestBothSidesAreDelayed checks that no call is faster than the round trip,
// whether it takes packets, streams or net/http.
func TestBothSidesAreDelayed(t *testing.T) {
	const roundTrip = 20 * time.Millisecond
	for name, start := range map[string]func() (side, error){
		"queries":  func() (side, error) { return startQueries(roundTrip) },
		"net/http": func() (side, error) { return startHTTP(roundTrip, 1) },
	} {
		s, err := start()
		if err != nil {
			t.Fatal(err)
		}
		for _, size := range []int{small, small, 100_000, 100_000} { // the second call finds a connection
			if r := newLoad(1, size).run(s.call, 0); r.succeeded != 1 || r.took < roundTrip {
				t.Errorf("%s with %d bytes: %+v, want one call of at least %v", name, size, r, roundTrip)
			}
		}
		s.close()
	}
}

// TestUpdate checks that each row of queries in the page is replaced, and that
// nothing else in it changes.
func TestUpdate(t *testing.T) {
	before, err := textfile.Read("../../docs/cluster/measurements.md")
	if err != nil {
		t.Fatal(err)
	}
	page := filepath.Join(t.TempDir(), "page.md")
	if err := os.WriteFile(page, before, 0o644); err != nil {
		t.Fatal(err)
	}
	var lines []line
	for _, r := range allRows(0) {
		lines = append(lines, line{r.key, []string{"NEW"}})
	}
	if err := update(page, lines); err != nil {
		t.Fatal(err)
	}
	after, _ := textfile.Read(page)
	rows := strings.Count(string(before), "\n| loopback |") + strings.Count(string(before), "\n| 20 ms |")
	if got := strings.Count(string(after), "| NEW |\n"); got != rows {
		t.Errorf("%d rows have new figures, want %d", got, rows)
	}
	if got, want := strings.Count(string(after), "\n"), strings.Count(string(before), "\n"); got != want {
		t.Errorf("the page has %d lines, want %d", got, want)
	}
}
