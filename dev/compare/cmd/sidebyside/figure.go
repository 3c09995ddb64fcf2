package main

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"
)

// A figure is one measured number, and its place in a table.
type figure struct {
	title, row, column string
	text               string // with the unit
}

// The columns of a table that compares the libraries.
const oursColumn, referenceColumn = "This library", "hashicorp/memberlist"

// rounded formats a number with two significant digits, because further ones
// differ from run to run.
func rounded(v float64) string {
	if v == 0 {
		return "0"
	}
	step := math.Pow(10, math.Floor(math.Log10(v))-1)
	v = math.Round(v/step) * step
	if v < 10 {
		return fmt.Sprintf("%#.2g", v)
	}
	text := fmt.Sprintf("%.0f", v)
	for i := len(text) - 3; i > 0; i -= 3 {
		text = text[:i] + "," + text[i:]
	}
	return text
}

func formatCPU(d time.Duration) string { return rounded(microseconds(d)) + " µs" }

func formatDelay(d time.Duration) string {
	if d == missed {
		return "missed"
	}
	return rounded(milliseconds(d)) + " ms"
}

// numberIn returns the number in a text such as "1,100 ms" or "over 120 s".
func numberIn(text string) (float64, error) {
	for word := range strings.FieldsSeq(text) {
		if v, err := strconv.ParseFloat(strings.ReplaceAll(word, ",", ""), 64); err == nil {
			return v, nil
		}
	}
	return 0, fmt.Errorf("%q has no number", text)
}
