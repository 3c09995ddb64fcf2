package main

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/memberlist/memberlist/dev/numfmt"
)

// A figure is one measured number, and its place in a table.
type figure struct {
	title, row, column string
	text               string // with the unit
}

// The columns of a table that compares the libraries.
const oursColumn, referenceColumn = "This library", "hashicorp/memberlist"

func formatCPU(d time.Duration) string { return numfmt.Rounded(microseconds(d)) + " µs" }

func formatDelay(d time.Duration) string {
	if d == missed {
		return "missed"
	}
	return numfmt.Rounded(milliseconds(d)) + " ms"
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
