package main

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/memberlist/memberlist/dev/compare/chart"
)

// charts has the manual's charts, by file name.
var charts = map[string]func(*document) ([]byte, error){
	"latency.svg": latencyChart, "throughput.svg": throughputChart, "recovery.svg": recoveryChart,
}

var senderColors = map[sender]chart.Color{viaOutbox: chart.Blue, viaQueue: chart.Gray, viaReference: chart.Orange}

// drawCharts draws the page's tables into files in a directory.
func drawCharts(page *document, dir string) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	for name, draw := range charts {
		image, err := draw(page)
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		if err := os.WriteFile(filepath.Join(dir, name), image, 0o644); err != nil {
			return err
		}
	}
	return nil
}

func latencyChart(page *document) ([]byte, error) {
	c, err := chartOfTable(page, latencyTitle, viaReference, viaOutbox)
	if err != nil {
		return nil, err
	}
	c.Title = "Median time until all members have a write, with default settings (logarithmic, lower is better)"
	c.Unit = "ms"
	return c.LogLines()
}

func recoveryChart(page *document) ([]byte, error) {
	c, err := chartOfTable(page, recoveryTitle, allSenders...)
	if err != nil {
		return nil, err
	}
	c.Title = "Median time after an outage until all 10 members have each write (lower is better)"
	c.Unit = "s"
	return c.GroupedBars()
}

func throughputChart(page *document) ([]byte, error) {
	c := chart.Chart{Title: "Peak throughput of 5 members (higher is better)", Unit: "writes/s"}
	peaks := map[sender]source{viaOutbox: outboxPeak, viaQueue: queuePeak, viaReference: referencePeak}
	for _, s := range allSenders {
		text, value, err := peaks[s].read(page)
		if err != nil {
			return nil, err
		}
		c.Series = append(c.Series, chart.Series{Name: peaks[s].row, Color: senderColors[s], Values: []float64{value}, Labels: []string{text}})
	}
	return c.HorizontalBars()
}

// chartOfTable returns a chart with a category for each row of a table, and a
// series for each sender's column.
func chartOfTable(page *document, title string, senders ...sender) (c chart.Chart, err error) {
	g, err := page.grid(title)
	if err != nil {
		return c, err
	}
	for _, row := range g.rows {
		c.Categories = append(c.Categories, row[0])
	}
	for _, s := range senders {
		series := chart.Series{Name: s.name, Color: senderColors[s]}
		for _, row := range c.Categories {
			text, value, err := source{title, row, s.name}.read(page)
			if err != nil {
				return c, err
			}
			series.Values, series.Labels = append(series.Values, value), append(series.Labels, text)
		}
		c.Series = append(c.Series, series)
	}
	return c, nil
}
