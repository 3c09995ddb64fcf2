package main

import (
	"strings"
	"testing"
)

func TestTableRow(t *testing.T) {
	for _, c := range []struct {
		name string
		r    result // the quantity, our values, values of hashicorp/memberlist
		want string
	}{
		{"target reached", result{quantity{name: "q", unit: "µs", minRatio: 4}, []float64{1, 2, 4}, []float64{10, 10, 10}},
			"q | µs | 2.00 | 10.0 | 5.00 × | 2.50 – 10.0 | 3 | 4 × | yes"},
		{"target missed", result{quantity{name: "q", unit: "µs", minRatio: 8}, []float64{2, 2}, []float64{10, 6}},
			"q | µs | 2.00 | 8.00 | 4.00 × | 3.00 – 5.00 | 2 | 8 × | ahead, but misses it"},
		{"slower", result{quantity{name: "q", unit: "µs"}, []float64{200}, []float64{100}},
			"q | µs | 200 | 100 | 0.5 × | 0.5 – 0.5 | 1 | ahead | no"},
		{"within the maximum", result{quantity{name: "q", unit: "KB", maxVsReference: 1.1}, []float64{105}, []float64{100}},
			"q | KB | 105 | 100 | 0.952 × | 0.952 – 0.952 | 1 | at most 1.1 of it | yes"},
		{"over the maximum", result{quantity{name: "q", unit: "KB", maxVsReference: 1.1}, []float64{120}, []float64{100}},
			"q | KB | 120 | 100 | 0.833 × | 0.833 – 0.833 | 1 | at most 1.1 of it | no"},
		{"within a limit", result{quantity{name: "q", unit: "s", maxOurs: 2}, []float64{1, 2, 4}, []float64{8, 8, 8}},
			"q | s | 2.00 | 8.00 | 4.00 × | 2.00 – 8.00 | 3 | at most 2 | yes"},
		{"over a limit", result{quantity{name: "q", unit: "s", maxOurs: 2}, []float64{4}, []float64{8}},
			"q | s | 4.00 | 8.00 | 2.00 × | 2.00 – 2.00 | 1 | at most 2 | ahead, but misses it"},
		{"never", result{quantity{name: "q", unit: "deaths", never: true}, []float64{0}, []float64{0}},
			"q | deaths | 0 | 0 | 1.00 × | 1.00 – 1.00 | 1 | never | yes"},
		{"once", result{quantity{name: "q", unit: "deaths", never: true}, []float64{0, 1, 0}, []float64{0, 0, 0}},
			"q | deaths | 0 | 0 | 1.00 × | 0 – 1.00 | 3 | never | no"},
	} {
		if got := c.r.line(); got != c.want {
			t.Errorf("%s:\ngot  %s\nwant %s", c.name, got, c.want)
		}
		if doc := table([]result{c.r}); !strings.Contains(doc, "| "+c.want+" |\n") {
			t.Errorf("%s: the table does not contain the row:\n%s", c.name, doc)
		}
	}
}

func TestCodecsAreCompatible(t *testing.T) {
	for _, m := range messages() {
		if err := m.checkSameBytes(); err != nil {
			t.Errorf("%s: %v", m.name, err)
		}
	}
}

func TestInvalidSelection(t *testing.T) {
	for _, c := range []struct {
		pairs int
		only  string
		want  string
	}{
		{-1, "", "-pairs is -1"},
		{1, "(", "-only: "},
		{1, "unknown", `-only "unknown" matches no benchmark`},
	} {
		if _, err := selectBenchmarks(c.pairs, c.only); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%d pairs of %q: error %v does not contain %q", c.pairs, c.only, err, c.want)
		}
	}
	if all, err := selectBenchmarks(1, ""); err != nil || len(all) != len(benchmarks()) {
		t.Errorf("%d benchmarks are selected by default, want %d, %v", len(all), len(benchmarks()), err)
	}
}
