package main

// This file updates docs/measurements.md. The page's tables are the only record
// of the figures: its summary and its charts are derived from them.

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
)

// The titles of the tables that the summary and the charts use.
const (
	summaryTitle    = "Measurement"
	benchmarkTitle  = "Benchmark"
	latencyTitle    = "Median latency"
	loadTitle       = "Median latency, 5 members"
	costTitle       = "Cost per write and member, 5 members"
	throughputTitle = "Peak throughput, 5 members"
	recoveryTitle   = "Median recovery, 10 members"
)

// checkManual reports before a long measurement if a page is not the manual's.
// The path may be empty.
func checkManual(path string) error {
	if path == "" {
		return nil
	}
	_, err := readManual(path)
	return err
}

func readManual(path string) (*document, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	page := parseDocument(string(text))
	if _, err := page.grid(summaryTitle); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return page, nil
}

// updateManual writes figures into a page, and renews its summary and its charts.
// It does nothing if the path is empty.
func updateManual(path string, figures []figure) error {
	if path == "" {
		return nil
	}
	page, err := readManual(path)
	if err != nil {
		return err
	}
	for _, f := range figures {
		page.set(f)
	}
	summaryErr := summarize(page) // is no reason to lose the figures
	writeErr := os.WriteFile(path, []byte(page.String()), 0o644)
	return errors.Join(summaryErr, writeErr, drawCharts(page, filepath.Join(filepath.Dir(path), "img")))
}

// A source is a cell of the page.
type source struct{ title, row, column string }

// read returns the cell's text and its number.
func (s source) read(page *document) (text string, value float64, err error) {
	cell := page.cell(s.title, s.row, s.column)
	if cell == nil {
		return "", 0, fmt.Errorf("the page has no cell %q", s)
	}
	if value, err = numberIn(*cell); err != nil {
		return "", 0, fmt.Errorf("cell %q: %w", s, err)
	}
	return *cell, value, nil
}

// The peak rate of each sender.
var (
	outboxPeak    = source{throughputTitle, "Outbox, default settings", rateColumn}
	queuePeak     = source{throughputTitle, "Queue, tuned, uncompressed", rateColumn}
	referencePeak = source{throughputTitle, "hashicorp/memberlist, tuned, uncompressed", rateColumn}
)
