package main

// This file has the rows of the tables, and how each is measured.

import (
	"errors"
	"fmt"
	"runtime"
	"strconv"
	"time"

	"github.com/memberlist/memberlist/dev/numfmt"
)

// row is a row of a table that is yet to be measured.
type row struct {
	header string
	key    []string // its first cells
	// measure returns the other cells. It returns both cells and an error if
	// calls have failed.
	measure func() ([]string, error)
}

const (
	comparisonHeader = "| round trip | callers | size | failed | calls/s, queries | calls/s, `net/http` | ratio of calls/s | " +
		"CPU per call, queries | CPU per call, `net/http` | ratio of CPU |\n" +
		"|---|--:|--:|--:|--:|--:|--:|--:|--:|--:|"
	enduranceHeader = "| 64 callers, 100 B, loopback | failed | queries per second | live heap after 10 s | 30 s | 60 s |\n" +
		"|---|--:|--:|--:|--:|--:|"

	manyCallers = 64
	small       = 100
)

func allRows(turn time.Duration) (rows []row) {
	add := func(roundTrip time.Duration, callers int, sizes ...int) {
		for _, size := range sizes {
			rows = append(rows, row{
				header:  comparisonHeader,
				key:     []string{roundTripText(roundTrip), strconv.Itoa(callers), sizeText(size)},
				measure: func() ([]string, error) { return compare(roundTrip, newLoad(callers, size), turn) },
			})
		}
	}
	for _, roundTrip := range []time.Duration{0, 2 * time.Millisecond, 20 * time.Millisecond} {
		add(roundTrip, 1, small, 2_000, 100_000, 1_000_000)
		add(roundTrip, manyCallers, small, 2_000, 100_000, 1_000_000)
		if roundTrip == 0 { // the processor limits the rate, so further callers only add load
			add(roundTrip, 10*manyCallers, small, 2_000, 100_000)
		}
	}
	for _, c := range slowCases {
		rows = append(rows, c.row())
	}
	return append(rows, row{enduranceHeader, []string{"a minute at the highest rate"}, endure})
}

// turns is how often each side is measured. They alternate, so that other load
// of the computer slows both.
const turns = 3

// compare measures queries and net/http under the same load.
func compare(roundTrip time.Duration, l load, turn time.Duration) ([]string, error) {
	queries, err := startQueries(roundTrip)
	if err != nil {
		return nil, err
	}
	defer queries.close()
	requests, err := startHTTP(roundTrip, l.callers)
	if err != nil {
		return nil, err
	}
	defer requests.close()

	// Both sides open their connections first. Only failures count.
	ours, theirs := l.run(queries.call, turn/2).failures(), l.run(requests.call, turn/2).failures()
	for range turns {
		runtime.GC() // so that no side pays for the garbage of the other
		ours.add(l.run(queries.call, turn))
		runtime.GC()
		theirs.add(l.run(requests.call, turn))
	}
	return []string{
		numfmt.Count(ours.failed),
		numfmt.Rounded(ours.rate()), numfmt.Rounded(theirs.rate()), numfmt.Rounded(ours.rate() / theirs.rate()),
		numfmt.Rounded(ours.microseconds()) + " µs", numfmt.Rounded(theirs.microseconds()) + " µs",
		numfmt.Rounded(ours.microseconds() / theirs.microseconds()),
	}, errors.Join(ours.err, theirs.err)
}

// endure makes small queries as fast as possible for a minute.
func endure() ([]string, error) {
	queries, err := startQueries(0)
	if err != nil {
		return nil, err
	}
	defer queries.close()
	var total result
	var heaps []string
	for _, seconds := range []time.Duration{10, 20, 30} {
		total.add(newLoad(manyCallers, small).run(queries.call, seconds*time.Second))
		heaps = append(heaps, fmt.Sprintf("%.1f MB", float64(liveHeap())/1e6))
	}
	return append([]string{numfmt.Count(total.failed), numfmt.Rounded(total.rate())}, heaps...), total.err
}

// liveHeap returns the bytes that a garbage collection leaves.
func liveHeap() uint64 {
	var stats runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&stats)
	return stats.HeapAlloc
}

func roundTripText(d time.Duration) string {
	if d == 0 {
		return "loopback"
	}
	return fmt.Sprint(d.Milliseconds(), " ms")
}

func sizeText(bytes int) string {
	switch {
	case bytes >= 1e6:
		return fmt.Sprint(bytes/1e6, " MB")
	case bytes >= 1e3:
		return fmt.Sprint(bytes/1e3, " kB")
	}
	return fmt.Sprint(bytes, " B")
}
