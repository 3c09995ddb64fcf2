package main

import (
	"cmp"
	"fmt"
	"html"
	"math"
	"slices"
	"strconv"
	"strings"
)

// plot is a diagram with curves and clouds.
type plot struct {
	name   string // part of the file name
	title  string
	x, y   string // axis labels
	curves []curve
	clouds []cloud
}

// curve is a line through points.
type curve struct {
	name   string
	points [][2]float64
}

// cloud shows how the nodes are distributed over different values, and how that
// changes over time. It is a set of short horizontal lines, the strokes. A
// stroke is more opaque if more nodes have its value.
type cloud struct {
	name    string
	width   float64 // width of a stroke on the x axis
	thick   bool    // drawn with thick lines
	strokes []stroke
}

// stroke is a short horizontal line.
type stroke struct {
	x, y     float64 // left end
	fraction float64 // fraction of the nodes that have the value y
}

// Dimensions of a plot and its margins, in pixels. The margins hold the texts
// around it.
const (
	plotWidth, plotHeight = 760, 340
	left, right           = 70, 14
	top, bottom           = 54, 46
)

// colors are from Okabe and Ito, "Color Universal Design", 2008. People with
// color vision deficiency can distinguish them.
var colors = []string{"#0072b2", "#d55e00", "#009e73", "#cc79a7", "#e69f00", "#56b4e9", "#000000"}

// shades are the opacities of strokes. A stroke that stands for a larger
// fraction of the nodes is more opaque. maxFraction is the largest fraction
// with this opacity. The last one exceeds 1 because of rounding errors.
var shades = []struct{ maxFraction, opacity float64 }{{0.003, 0.25}, {0.03, 0.4}, {0.2, 0.6}, {1.01, 1}}

// axis maps the values of an axis to coordinates in the image.
type axis struct {
	minimum, maximum float64 // values at the ends of the axis
	from, to         float64 // coordinates of the ends
}

// position returns the coordinate of the value v.
func (a *axis) position(v float64) float64 {
	return a.from + (v-a.minimum)/(a.maximum-a.minimum)*(a.to-a.from)
}

// include extends the axis to include v.
func (a *axis) include(v float64) { a.minimum, a.maximum = min(a.minimum, v), max(a.maximum, v) }

// extendToTicks extends the axis so that it begins and ends at a tick. It
// returns the distance between two ticks: 1, 2 or 5 times a power of ten. There
// are about six ticks.
func (a *axis) extendToTicks() float64 {
	if a.maximum <= a.minimum {
		a.maximum = a.minimum + 1
	}
	minStep := (a.maximum - a.minimum) / 6
	step := math.Pow(10, math.Floor(math.Log10(minStep)))
	for _, f := range []float64{1, 2, 5, 10} {
		if step*f >= minStep {
			step *= f
			break
		}
	}
	a.minimum, a.maximum = math.Floor(a.minimum/step)*step, math.Ceil(a.maximum/step)*step
	return step
}

// svg returns the plot as an SVG document.
func (p *plot) svg() string {
	x := axis{minimum: 0, maximum: 0, from: left, to: plotWidth - right}
	y := axis{minimum: math.Inf(1), maximum: math.Inf(-1), from: plotHeight - bottom, to: top}
	for _, c := range p.curves {
		for _, point := range c.points {
			x.include(point[0])
			y.include(point[1])
		}
	}
	for _, c := range p.clouds {
		for _, s := range c.strokes {
			x.include(s.x)
			y.include(s.y)
		}
	}
	if len(p.curves) > 0 || math.IsInf(y.minimum, 0) { // infinite: there is nothing to draw
		y.include(0)
	}
	var b strings.Builder
	fmt.Fprintf(&b, `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 %d %d" font-family="sans-serif" font-size="12">`, plotWidth, plotHeight)
	fmt.Fprintf(&b, `<title>%s</title><rect width="100%%" height="100%%" fill="#fff"/>`, html.EscapeString(p.title))
	fmt.Fprintf(&b, `<text x="%d" y="18" font-size="14" font-weight="bold">%s</text>`, left, html.EscapeString(p.title))
	p.grid(&b, &x, &y)
	entries := 0 // in the legend
	addToLegend := func(name string) (color string) {
		color = colors[entries%len(colors)]
		column, row := entries%3, entries/3
		fmt.Fprintf(&b, `<text x="%d" y="%d" fill="%s">%s</text>`, left+column*226, 34+row*13, color, html.EscapeString(name))
		entries++
		return color
	}
	for i := range p.clouds {
		p.clouds[i].draw(&b, &x, &y, addToLegend(p.clouds[i].name))
	}
	for i := range p.curves {
		p.curves[i].draw(&b, &x, &y, addToLegend(p.curves[i].name))
	}
	b.WriteString("</svg>")
	return b.String()
}

// grid draws the grid lines and labels.
func (p *plot) grid(b *strings.Builder, x, y *axis) {
	step := x.extendToTicks()
	for v := x.minimum; v <= x.maximum+step/2; v += step {
		fmt.Fprintf(b, `<path d="M%s %d V%d" stroke="#ddd"/><text x="%s" y="%d" text-anchor="middle">%s</text>`,
			coordinate(x.position(v)), top, plotHeight-bottom, coordinate(x.position(v)), plotHeight-bottom+16, tickText(v))
	}
	step = y.extendToTicks()
	for v := y.minimum; v <= y.maximum+step/2; v += step {
		fmt.Fprintf(b, `<path d="M%d %s H%d" stroke="#ddd"/><text x="%d" y="%s" text-anchor="end">%s</text>`,
			left, coordinate(y.position(v)), plotWidth-right, left-6, coordinate(y.position(v)+4), tickText(v))
	}
	fmt.Fprintf(b, `<text x="%d" y="%d" text-anchor="middle">%s</text>`, (left+plotWidth-right)/2, plotHeight-10, html.EscapeString(p.x))
	middle := (top + plotHeight - bottom) / 2
	fmt.Fprintf(b, `<text x="14" y="%d" text-anchor="middle" transform="rotate(-90 14 %d)">%s</text>`, middle, middle, html.EscapeString(p.y))
}

// draw draws the curve as one path.
func (c *curve) draw(b *strings.Builder, x, y *axis, color string) {
	b.WriteString(`<path d="`)
	command := byte('M') // move to the first point
	for _, point := range c.points {
		fmt.Fprintf(b, "%c%s %s", command, coordinate(x.position(point[0])), coordinate(y.position(point[1])))
		command = 'L' // draw a line to the next point
	}
	fmt.Fprintf(b, `" fill="none" stroke="%s" stroke-width="1.5"/>`, color)
}

// draw draws the strokes, with one SVG path for each opacity. Adjacent strokes
// with the same value and opacity become one line.
func (c *cloud) draw(b *strings.Builder, x, y *axis, color string) {
	slices.SortFunc(c.strokes, func(a, b stroke) int { return cmp.Or(cmp.Compare(a.y, b.y), cmp.Compare(a.x, b.x)) })
	lineWidth := 1.5
	if c.thick {
		lineWidth = 5
	}
	minFraction := 0.0
	for _, shade := range shades {
		var path strings.Builder
		begin, end := stroke{y: math.NaN()}, 0.0 // the current line; NaN: there is none yet
		finishLine := func() {
			if !math.IsNaN(begin.y) {
				fmt.Fprintf(&path, "M%s %sH%s", coordinate(x.position(begin.x)), coordinate(y.position(begin.y)), coordinate(x.position(end)))
			}
		}
		for _, s := range c.strokes {
			if s.fraction <= minFraction || s.fraction > shade.maxFraction {
				continue // drawn with another opacity
			}
			if s.y != begin.y || s.x > end+c.width/2 { // s does not continue the current line
				finishLine()
				begin = s
			}
			end = s.x + c.width
		}
		finishLine()
		minFraction = shade.maxFraction
		if path.Len() > 0 {
			fmt.Fprintf(b, `<path d="%s" fill="none" stroke="%s" stroke-width="%v" opacity="%v"/>`, path.String(), color, lineWidth, shade.opacity)
		}
	}
}

// coordinate formats a coordinate with a precision of 0.1 pixels.
func coordinate(v float64) string { return strconv.FormatFloat(math.Round(v*10)/10, 'f', -1, 64) }

// tickText formats the value of a tick.
func tickText(v float64) string { return strconv.FormatFloat(v, 'g', 6, 64) }
