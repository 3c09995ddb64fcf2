package compare

// This file compares each cell of TestDelegates with the last release. The
// reference is so much slower that its figures would hide most regressions.

import (
	"bytes"
	"flag"
	"fmt"
	"math"
	"os"
	"path"
	"strconv"
	"strings"
	"testing"

	"github.com/memberlist/memberlist/dev/compare/harness"
	w "github.com/memberlist/memberlist/dev/compare/workload"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

const releaseFile = "testdata/delegates.txt"

var recordRelease = flag.Bool("record-delegates", false, "write the figures of all cells to "+releaseFile)

// margins say how much worse than in the release a figure may be, which is more
// than chance makes it. A negative factor stands for a figure of which more is
// better. The other figures have rules of their own, or are no result.
var margins = map[string]struct{ factor, plus float64 }{
	"got%":    {-1, 5},
	"heard":   {-0.5, 0},
	"p50ms":   {2, 20},
	"p99ms":   {2, 250},
	"packets": {1.3, 0.5},
	"bytes":   {1.3, 50},
	"states":  {1.3, 6},
	"leavems": {1, 300},
	"lost":    {1.3, 20},
}

// figures selects figures of cells, with patterns for path.Match.
type figures []struct{ cell, figure string }

// unsteady are the figures that depend on chance too much for a margin.
var unsteady = figures{
	{"prunes/*burst*/*", "got%"},  // the node races with Prune
	{"*/idle-leave/*", "packets"}, // the few packets of Leave, divided by a random time
	{"*/idle-leave/*", "bytes"},
	{"*/outage-*/*", "p99ms"}, // one write that waits for a late reconnect
}

// setbacks are the figures that are known to be worse than in the release. Empty
// this list when you record a release.
var setbacks = figures{}

func (f figures) has(cell, figure string) bool {
	for _, patterns := range f {
		if matches(patterns.cell, cell) && matches(patterns.figure, figure) {
			return true
		}
	}
	return false
}

// A release has the figures of each cell, by their names.
type release map[string]map[string]float64

// loadRelease reads releaseFile. Each line has a cell, and NAME=VALUE for each
// figure that is not 0.
func loadRelease(t *testing.T) release {
	text, err := os.ReadFile(releaseFile)
	if err != nil {
		t.Fatal(err)
	}
	r := make(release)
	for line := range strings.Lines(string(text)) {
		fields := strings.Fields(line)
		values := make(map[string]float64)
		for _, field := range fields[1:] {
			name, value, _ := strings.Cut(field, "=")
			if values[name], err = strconv.ParseFloat(value, 64); err != nil {
				t.Fatalf("%s: %v", releaseFile, err)
			}
		}
		r[fields[0]] = values
	}
	return r
}

// check fails if a cell is clearly worse than in the release.
func (r release) check(t *testing.T, cell string, now w.Figures) {
	recorded, ok := r[cell]
	if !ok {
		t.Fatalf("%s lacks this cell: see README.md", releaseFile)
	}
	for _, c := range columnsOf(now) {
		if isClearlyWorse(c, recorded[c.name]) && !unsteady.has(cell, c.name) && !setbacks.has(cell, c.name) {
			t.Errorf("regression: %s is %g, and was %g in the last release", c.name, c.value, recorded[c.name])
		}
	}
}

func matches(pattern, name string) bool {
	ok, _ := path.Match(pattern, name) // a bad pattern matches nothing
	return ok
}

func isClearlyWorse(now column, recorded float64) bool {
	m, ok := margins[now.name]
	return ok && math.Copysign(now.value, m.factor) > m.factor*recorded+m.plus
}

// TestRecordDelegates records the worst figures of several seeds for each cell.
// Cells that -run does not select keep their figures.
func TestRecordDelegates(t *testing.T) {
	if !*recordRelease {
		t.Skip("needs -record-delegates")
	}
	r := loadRelease(t)
	var text []byte
	for name, cell := range cellsOf(fullTable) {
		t.Run(name, func(t *testing.T) { r[name] = worstOf(t, cell, 5) })
		text = fmt.Appendf(text, "%-36s", name)
		for _, c := range columnsOf(w.Figures{}) {
			if value := r[name][c.name]; value != 0 {
				text = fmt.Appendf(text, " %s=%g", c.name, value)
			}
		}
		text = append(bytes.TrimRight(text, " "), '\n')
	}
	if err := os.WriteFile(releaseFile, text, 0o644); err != nil {
		t.Fatal(err)
	}
}

// worstOf plays a cell several times, and returns the worst value of each figure
// that has a margin.
func worstOf(t *testing.T, cell w.Cell, runs uint64) map[string]float64 {
	worst, seed := make(map[string]float64), longtest.Seed(t)
	for run := range runs {
		for _, c := range columnsOf(cell.Play(t, harness.Ours, seed+run)) {
			if m, ok := margins[c.name]; ok && (run == 0 || m.factor*(c.value-worst[c.name]) > 0) {
				worst[c.name] = c.value
			}
		}
	}
	return worst
}
