package main

import (
	"flag"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

const repository, manualPath = "../../../../", repository + "docs/measurements.md"

var redraw = flag.Bool("redraw", false, "renew the manual's summary and charts from its tables, without measuring")

func readText(t *testing.T, path ...string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(path...))
	if err != nil {
		t.Fatal(err)
	}
	return strings.ReplaceAll(string(text), "\r\n", "\n")
}

// updatedCopy updates a copy of the manual. It returns the text, and the directory
// of the charts.
func updatedCopy(t *testing.T, figures ...figure) (text, chartDir string) {
	t.Helper()
	dir := t.TempDir()
	path := filepath.Join(dir, "page.md")
	if err := os.WriteFile(path, []byte(readText(t, manualPath)), 0o644); err != nil {
		t.Fatal(err)
	}
	if err := updateManual(path, figures); err != nil {
		t.Fatal(err)
	}
	return readText(t, path), filepath.Join(dir, "img")
}

func TestSummaryAndChartsMatchTheTables(t *testing.T) {
	if *redraw {
		if err := updateManual(manualPath, nil); err != nil {
			t.Fatal(err)
		}
	}
	text, chartDir := updatedCopy(t)
	if text != readText(t, manualPath) {
		t.Error("the summary is outdated: run this test with -redraw")
	}
	label := regexp.MustCompile(`>[^<]*</text>`) // coordinates may be rounded differently on another CPU
	for name := range charts {
		got := label.FindAllString(readText(t, repository, "docs/img", name), -1)
		want := label.FindAllString(readText(t, chartDir, name), -1)
		if len(got) == 0 || !slices.Equal(got, want) {
			t.Errorf("%s is outdated: run this test with -redraw", name)
		}
	}
}

func TestReadmeHasTheSummary(t *testing.T) {
	summary, err := parseDocument(readText(t, manualPath)).grid(summaryTitle)
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(readText(t, repository, "README.md"), summary.String()) {
		t.Errorf("copy this table into README.md, and check the figures in its text:\n%v", summary)
	}
}

func TestUpdateReachesSummaryAndCharts(t *testing.T) {
	text, chartDir := updatedCopy(t,
		figure{latencyTitle, "5 members", viaOutbox.name, "7,700 ms"},
		figure{latencyTitle, "5 members", referenceColumn, "88 ms"},
		figure{throughputTitle, outboxPeak.row, rateColumn, "1,200"},
		figure{throughputTitle, referencePeak.row, rateColumn, "34"},
	)
	for _, cells := range []string{"| 7,700 ms | **88 ms** |", "| **1,200** | 34 |"} {
		if !strings.Contains(text, cells) {
			t.Errorf("the summary lacks %s", cells)
		}
	}
	if !strings.Contains(readText(t, chartDir, "latency.svg"), ">7,700 ms<") {
		t.Error("the chart lacks the new latency")
	}
}

func TestLatencyByRateReachesSummaryAndChart(t *testing.T) {
	figures, _ := latencyFigures(storeRow{members: 5, rounds: 1}, fakeTrial)
	text, chartDir := updatedCopy(t, figures...)
	if cells := "| 20 ms | **4.0 ms** |"; !strings.Contains(text, cells) {
		t.Errorf("the summary lacks %s", cells)
	}
	image := readText(t, chartDir, "latency-by-rate.svg")
	for label, want := range map[string]int{
		"20 ms": len(writeRates), "4.0 ms": len(writeRates), "160 ms": 1, overloaded: 1,
		"this library (Outbox)": 1, "hashicorp/memberlist, tuned": 1,
	} {
		if got := strings.Count(image, ">"+label+"<"); got != want {
			t.Errorf("the chart has %q %d times, want %d", label, got, want)
		}
	}
}

func TestWrongPageIsRejected(t *testing.T) {
	for _, path := range []string{"missing.md", "../../README.md"} {
		if checkManual(path) == nil {
			t.Errorf("no error for %s", path)
		}
	}
}

// If a title, row or column is renamed in only one place, -update would leave old
// figures in the page.
func TestEachComparisonInTheManualIsMeasured(t *testing.T) {
	measured := tablesOf(possibleFigures())
	for _, g := range parseDocument(readText(t, manualPath)).grids {
		hasFigures := strings.Contains(g.rule, "-:") // they are aligned to the right
		if !hasFigures || g.head[0] == summaryTitle || !strings.Contains(g.String(), referenceColumn) {
			continue
		}
		for _, row := range g.rows {
			for _, column := range g.head[1:] {
				if measured.cell(g.head[0], row[0], column) == nil {
					t.Errorf("no experiment writes the cell %q", source{g.head[0], row[0], column})
				}
			}
		}
	}
}

// possibleFigures returns the figures of the manual's clusters, with arbitrary values.
func possibleFigures() (all []figure) {
	some := delays{time.Second}
	for _, members := range []int{3, 5, 9, 10, 30} {
		r := storeRow{members: members}
		for _, s := range allSenders {
			all = append(all, steadyCost{delays: some}.figures(r, s.name)...)
			for _, length := range outageLengths {
				all = append(all, recoveryFigures(r, s.name, length, some)...)
			}
		}
		for _, s := range queueSenders {
			all = append(all, gossipResult{low: some, half: some}.figures(r, s.name)...)
		}
		for _, c := range r.rateContenders() {
			all = append(all, rateTrial{}.rateFigures(r, c.name)...)
		}
		for _, c := range r.latencyContenders() {
			for _, rate := range writeRates {
				all = append(all, rateTrial{rate: rate}.latencyFigures(r, c.name)...)
			}
		}
	}
	for _, b := range benchmarks() {
		for _, q := range b.quantities {
			q.name = b.name + q.name
			all = append(all, result{q, []float64{1}, []float64{1}}.figures()...)
		}
	}
	return all
}
