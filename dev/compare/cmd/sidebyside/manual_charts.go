package main

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/memberlist/memberlist/dev/compare/chart"
	"github.com/memberlist/memberlist/dev/numfmt"
)

// charts has the manual's charts, by file name.
var charts = map[string]func(*document) ([]byte, error){
	"latency.svg": latencyChart, "latency-by-rate.svg": latencyByRateChart,
	"throughput.svg": throughputChart, "recovery.svg": recoveryChart,
}

var senderColors = map[sender]chart.Color{viaOutbox: chart.Blue, viaQueue: chart.Gray, viaReference: chart.Orange}

// legend returns the sender's name in a chart, which is also seen without the page.
func (s sender) legend() string {
	if s == viaReference {
		return s.name
	}
	return "this library (" + s.name + ")"
}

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
	c.Title = "Median time until all members have a write: default settings, 20 writes/s (logarithmic, lower is better)"
	c.Unit = "ms"
	return c.LogLines()
}

func latencyByRateChart(page *document) ([]byte, error) {
	c := chart.Chart{
		Title: "Median time until all 5 members have a write (logarithmic, lower is better)", Unit: "ms",
		CategoryUnit: "writes per second in the whole cluster", LegendIsAbove: true,
	}
	var rows []string
	for _, rate := range writeRates {
		rows, c.Categories = append(rows, rateRow(rate)), append(c.Categories, numfmt.Rounded(rate))
	}
	for _, line := range []struct {
		sender  sender
		isTuned bool
	}{{viaReference, false}, {viaReference, true}, {viaOutbox, false}} {
		column, name := line.sender.name, line.sender.legend()
		if line.isTuned {
			column, name = line.sender.tunedName(), name+", tuned"
		}
		series, err := seriesOfColumn(page, loadTitle, rows, column)
		if err != nil {
			return nil, err
		}
		series.Name, series.Color, series.IsDashed = name, senderColors[line.sender], line.isTuned
		c.Series = append(c.Series, series)
	}
	return c.LogLines()
}

func recoveryChart(page *document) ([]byte, error) {
	c, err := chartOfTable(page, recoveryTitle, allSenders...)
	if err != nil {
		return nil, err
	}
	c.Title = "Median time after a simulated outage until all 10 members have each write (lower is better)"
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
		series, err := seriesOfColumn(page, title, c.Categories, s.name)
		if err != nil {
			return c, err
		}
		series.Name, series.Color = s.legend(), senderColors[s]
		c.Series = append(c.Series, series)
	}
	return c, nil
}

// seriesOfColumn returns the values of a table's column in the given rows. They end
// before the first row in which the cluster is overloaded.
func seriesOfColumn(page *document, title string, rows []string, column string) (series chart.Series, err error) {
	for _, row := range rows {
		if cell := page.cell(title, row, column); cell != nil && *cell == overloaded {
			series.Ending = overloaded
			break
		}
		text, value, err := source{title, row, column}.read(page)
		if err != nil {
			return series, err
		}
		series.Values, series.Labels = append(series.Values, value), append(series.Labels, text)
	}
	return series, nil
}
