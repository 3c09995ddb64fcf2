package main

import (
	"bufio"
	"fmt"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/memberlist/memberlist/dev/numfmt"
)

// ratios returns the reference's value divided by ours for each pair of
// measurements, in ascending order.
func (r result) ratios() []float64 {
	all := make([]float64, len(r.ours))
	for i := range r.ours {
		all[i] = 1
		if r.ours[i] != r.reference[i] { // both may be 0
			all[i] = r.reference[i] / max(r.ours[i], 1e-9) // the minimum avoids a division by 0
		}
	}
	slices.Sort(all)
	return all
}

// targetMet returns the text for the column "met".
func (r result) targetMet() string {
	ratio := median(r.ratios())
	met := ratio >= max(r.minRatio, 1)
	switch {
	case r.maxVsReference > 0:
		met = 1/ratio <= r.maxVsReference
	case r.maxOurs > 0:
		met = median(r.ours) <= r.maxOurs
	case r.never:
		met = slices.Max(r.ours) == 0
	}
	switch {
	case met:
		return "yes"
	case ratio > 1:
		return "ahead, but misses it"
	default:
		return "no"
	}
}

// targetText returns the text for the column "target".
func (r result) targetText() string {
	switch {
	case r.maxVsReference > 0:
		return fmt.Sprintf("at most %g of it", r.maxVsReference)
	case r.maxOurs > 0:
		return fmt.Sprintf("at most %g", r.maxOurs)
	case r.never:
		return "never"
	case r.minRatio > 0:
		return fmt.Sprintf("%.0f ×", r.minRatio)
	default:
		return "ahead"
	}
}

// cells returns the row of this result in the table. The function table names
// the columns.
func (r result) cells() []string {
	ratios := r.ratios()
	return []string{
		r.name, r.unit, formatNumber(median(r.ours)), formatNumber(median(r.reference)), formatNumber(median(ratios)) + " ×",
		formatNumber(ratios[0]) + " – " + formatNumber(ratios[len(ratios)-1]), strconv.Itoa(len(ratios)), r.targetText(), r.targetMet(),
	}
}

func (r result) line() string { return strings.Join(r.cells(), " | ") }

// figures returns the medians for the manual.
func (r result) figures() []figure {
	format := func(values []float64) string {
		if r.never { // a count
			return fmt.Sprint(median(values))
		}
		return numfmt.Rounded(median(values)) + " " + strings.TrimSuffix(r.unit, " CPU")
	}
	return []figure{
		{benchmarkTitle, r.name, oursColumn, format(r.ours)},
		{benchmarkTitle, r.name, referenceColumn, format(r.reference)},
	}
}

// table returns the results as a Markdown table.
func table(rows []result) string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s, %d CPUs (%s), %s/%s, %s:\n\n",
		time.Now().Format("2 January 2006"), runtime.NumCPU(), cpuModel(), runtime.GOOS, runtime.GOARCH, runtime.Version())
	b.WriteString("| what | unit | ours | reference | ratio | spread | pairs | target | met |\n|---|---|--:|--:|--:|--:|--:|--:|---|\n")
	for _, r := range rows {
		fmt.Fprintf(&b, "| %s |\n", strings.Join(r.cells(), " | "))
	}
	return b.String()
}

func median(values []float64) float64 {
	sorted := slices.Sorted(slices.Values(values))
	middle := len(sorted) / 2
	if len(sorted)%2 == 1 {
		return sorted[middle]
	}
	return (sorted[middle-1] + sorted[middle]) / 2
}

// formatNumber formats a number with about three significant digits.
func formatNumber(v float64) string {
	switch {
	case v >= 100:
		return fmt.Sprintf("%.0f", v)
	case v >= 10:
		return fmt.Sprintf("%.1f", v)
	case v >= 1:
		return fmt.Sprintf("%.2f", v)
	default:
		return fmt.Sprintf("%.3g", v)
	}
}

// cpuModel returns the model name of the CPU.
func cpuModel() string {
	f, err := os.Open("/proc/cpuinfo")
	if err != nil {
		return "CPU"
	}
	defer f.Close()
	for lines := bufio.NewScanner(f); lines.Scan(); {
		if key, value, ok := strings.Cut(lines.Text(), ":"); ok && strings.TrimSpace(key) == "model name" {
			return strings.TrimSpace(value)
		}
	}
	return "CPU"
}
