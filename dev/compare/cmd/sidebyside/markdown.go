package main

// This file reads and writes the tables of a Markdown document.

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// A grid is a Markdown table. Its first cell is its title, and the first cell of
// a row is the row's name.
type grid struct {
	head []string
	rule string     // the line below the head
	rows [][]string // each as long as head
}

func parseGrid(text string) *grid {
	lines := slices.Collect(strings.Lines(text))
	g := &grid{head: splitCells(lines[0]), rule: lines[1]}
	for _, line := range lines[2:] {
		g.addRow(splitCells(line)...)
	}
	return g
}

func splitCells(line string) (cells []string) {
	for cell := range strings.SplitSeq(strings.Trim(line, "|\n"), "|") {
		cells = append(cells, strings.TrimSpace(cell))
	}
	return cells
}

func joinCells(cells []string) string { return "| " + strings.Join(cells, " | ") + " |\n" }

func (g *grid) String() string {
	var b strings.Builder
	b.WriteString(joinCells(g.head) + g.rule)
	for _, row := range g.rows {
		b.WriteString(joinCells(row))
	}
	return b.String()
}

// addRow adds a row that begins with the given cells.
func (g *grid) addRow(cells ...string) {
	row := make([]string, len(g.head))
	copy(row, cells)
	g.rows = append(g.rows, row)
}

// A document is a text with tables. Several tables may have the same title.
type document struct {
	grids []*grid
	prose []string // before each grid, and after the last
}

var gridPattern = regexp.MustCompile(`(?m)^\|.*\n\|[-:| ]+\n(\|.*\n)*`)

func parseDocument(text string) *document {
	text = strings.ReplaceAll(text, "\r\n", "\n")
	d := &document{prose: gridPattern.Split(text, -1)}
	for _, match := range gridPattern.FindAllString(text, -1) {
		d.grids = append(d.grids, parseGrid(match))
	}
	return d
}

func (d *document) String() string {
	var b strings.Builder
	for i, g := range d.grids {
		b.WriteString(d.prose[i] + g.String())
	}
	return b.String() + d.prose[len(d.grids)]
}

// grid returns the last table with a title.
func (d *document) grid(title string) (*grid, error) {
	for _, g := range slices.Backward(d.grids) {
		if g.head[0] == title {
			return g, nil
		}
	}
	return nil, fmt.Errorf("no table has the title %q", title)
}

// cell returns the text of a cell for reading or writing, or nil if there is none.
func (d *document) cell(title, row, column string) *string {
	for _, g := range d.grids {
		x := slices.Index(g.head, column)
		y := slices.IndexFunc(g.rows, func(cells []string) bool { return cells[0] == row })
		if g.head[0] == title && x >= 0 && y >= 0 {
			return &g.rows[y][x]
		}
	}
	return nil
}

// set writes a figure into its cell, and adds its row if necessary. It does nothing
// if the document lacks the table or the column.
func (d *document) set(f figure) {
	if d.cell(f.title, f.row, f.column) == nil {
		g, err := d.grid(f.title)
		if err != nil || !slices.Contains(g.head, f.column) {
			return
		}
		g.addRow(f.row)
	}
	*d.cell(f.title, f.row, f.column) = f.text
}

// tablesOf returns a document with all the figures.
func tablesOf(figures []figure) *document {
	d := &document{prose: []string{""}}
	for _, f := range figures {
		g, err := d.grid(f.title)
		if err != nil {
			g = &grid{head: []string{f.title}}
			d.grids, d.prose = append(d.grids, g), append(d.prose, "\n")
		}
		if !slices.Contains(g.head, f.column) {
			g.head = append(g.head, f.column)
			g.rule = "|---|" + strings.Repeat("--:|", len(g.head)-1) + "\n"
		}
	}
	for _, f := range figures {
		d.set(f)
	}
	return d
}
