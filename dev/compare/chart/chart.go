// Package chart draws the manual's charts as SVG images, which follow the reader's
// light or dark color scheme.
package chart

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"golang.org/x/text/language"
	"golang.org/x/text/message"
	"golang.org/x/text/number"
	"gonum.org/v1/plot"
	"gonum.org/v1/plot/plotter"
	"gonum.org/v1/plot/text"
	"gonum.org/v1/plot/vg"
	"gonum.org/v1/plot/vg/draw"
)

// A Chart has a value for each series in each category.
type Chart struct {
	Title      string
	Unit       string // labels the axis of the values
	Categories []string
	Series     []Series

	CategoryUnit  string // labels the axis of the categories, if their names lack it
	LegendIsAbove bool   // in LogLines, it is above the ends of the lines instead of below
}

// A Series has a value for each category. Only a line may end earlier.
type Series struct {
	Name   string
	Color  Color
	Values []float64
	Labels []string // are shown at the values

	IsDashed bool   // tells a line from another of the same color
	Ending   string // says why a line ends early, and is shown in the next category
}

// headroom lengthens a linear axis, so that the largest value's label fits.
const headroom = 1.15

// GroupedBars draws a group of vertical bars for each category.
func (c Chart) GroupedBars() ([]byte, error) {
	const barWidth, barDistance = 30, 33
	p := newPlot(c.Title)
	for i, s := range c.Series {
		bars, err := s.bars(barWidth)
		if err != nil {
			return nil, err
		}
		bars.Offset = barDistance * vg.Length(2*i+1-len(c.Series)) / 2
		labels, err := s.labels(s.points(), text.XCenter, vg.Point{X: bars.Offset, Y: 9})
		if err != nil {
			return nil, err
		}
		p.Add(bars, labels)
		p.Legend.Add(s.Name, bars)
	}
	c.labelCategories(p)
	p.Y.Tick.Marker = plot.TickerFunc(c.linearTicks)
	p.Y.Max *= headroom
	return render(p, 280)
}

// HorizontalBars draws a bar for each series, which must have one value.
func (c Chart) HorizontalBars() ([]byte, error) {
	const barWidth = 24
	p := newPlot(c.Title)
	names := make([]string, len(c.Series))
	for i, s := range c.Series {
		bar, err := s.bars(barWidth)
		if err != nil {
			return nil, err
		}
		position := len(c.Series) - 1 - i // the first is at the top
		bar.Horizontal, bar.XMin, names[position] = true, float64(position), s.Name
		label, err := s.labels(plotter.XYs{{X: s.Values[0], Y: bar.XMin}}, text.XLeft, vg.Point{X: 6})
		if err != nil {
			return nil, err
		}
		p.Add(bar, label)
	}
	p.NominalY(names...)
	p.Y.Min, p.Y.Max = -0.5, float64(len(names))-0.5
	p.X.Tick.Marker = plot.TickerFunc(c.linearTicks)
	p.X.Max *= headroom
	return render(p, 200)
}

// LogLines draws a line for each series, on a logarithmic axis. All values must
// be positive.
func (c Chart) LogLines() ([]byte, error) {
	p := newPlot(c.Title)
	for i := range c.Series {
		if err := c.addLine(p, i); err != nil {
			return nil, err
		}
	}
	if p.Y.Min <= 0 {
		return nil, fmt.Errorf("a logarithmic axis cannot show %g", p.Y.Min)
	}
	c.labelCategories(p)
	p.Legend.Top, p.Legend.Left = c.LegendIsAbove, false
	p.Legend.ThumbnailWidth = 30 // shows the dashes
	ticks := c.logTicks(p.Y.Min, p.Y.Max)
	p.Y.Scale, p.Y.Tick.Marker = plot.LogScale{}, ticks
	p.Y.Min, p.Y.Max = ticks[0].Value, ticks[len(ticks)-1].Value
	return render(p, 200+40*vg.Length(len(c.Series))) // more lines need more room for their labels
}

// addLine adds the series with an index as a line.
func (c Chart) addLine(p *plot.Plot, index int) error {
	s := c.Series[index]
	line, dots, err := plotter.NewLinePoints(s.points())
	if err != nil {
		return err
	}
	line.Color, line.Width = s.Color.light, 2
	dots.GlyphStyle = draw.GlyphStyle{Color: s.Color.light, Radius: 3.5, Shape: draw.CircleGlyph{}}
	if s.IsDashed {
		line.Dashes = []vg.Length{4, 3}
	}
	p.Add(line, dots)
	p.Legend.Add(s.Name, line, dots)
	return c.labelLine(p, index)
}

// labelLine adds the labels of the series with an index.
func (c Chart) labelLine(p *plot.Plot, index int) error {
	s := c.Series[index]
	for category := range s.Values {
		value, offset := c.labelPosition(index, category)
		if err := s.addLabel(p, s.Labels[category], plotter.XY{X: float64(category), Y: value}, offset); err != nil {
			return err
		}
	}
	if n := len(s.Values); s.Ending != "" && n > 0 {
		return s.addLabel(p, s.Ending, plotter.XY{X: float64(n), Y: s.Values[n-1]}, 0)
	}
	return nil
}

// labelPosition returns the value at which a series' label stands, and how far above
// it. Labels are above their lines, except for the lowest line and those that nearly
// touch it. Their labels are listed below it, so that they do not overlap.
func (c Chart) labelPosition(index, category int) (value float64, offset vg.Length) {
	const distance, touchingRatio = textSize + 1, 1.25
	valueOf := func(i int) float64 { return c.Series[i].Values[category] }
	var descending []int // indexes of the series that reach this category
	for i, s := range c.Series {
		if category < len(s.Values) {
			descending = append(descending, i)
		}
	}
	slices.SortStableFunc(descending, func(a, b int) int { return cmp.Compare(valueOf(b), valueOf(a)) })
	lowest := valueOf(descending[len(descending)-1])
	listed := slices.DeleteFunc(descending, func(i int) bool { return valueOf(i) > lowest*touchingRatio })
	if place := slices.Index(listed, index); place >= 0 {
		return lowest, -distance * vg.Length(place+1)
	}
	return valueOf(index), distance
}

// logTicks returns the powers of ten that enclose a range.
func (c Chart) logTicks(low, high float64) (ticks plot.ConstantTicks) {
	first, last := int(math.Floor(math.Log10(low))), int(math.Floor(math.Log10(high)))+1
	for exponent := first; exponent <= last; exponent++ {
		ticks = append(ticks, c.tick(math.Pow10(exponent)))
	}
	return ticks
}

// linearTicks returns the default major ticks, with the unit.
func (c Chart) linearTicks(low, high float64) (ticks []plot.Tick) {
	for _, t := range (plot.DefaultTicks{}).Ticks(low, high) {
		if !t.IsMinor() {
			ticks = append(ticks, c.tick(t.Value))
		}
	}
	return ticks
}

// tick returns a tick with a label such as "1,000 ms".
func (c Chart) tick(value float64) plot.Tick {
	label := message.NewPrinter(language.English).Sprintf("%v %s", number.Decimal(value), c.Unit)
	return plot.Tick{Value: value, Label: label}
}

// labelCategories puts the categories on the horizontal axis.
func (c Chart) labelCategories(p *plot.Plot) {
	p.NominalX(c.Categories...)
	p.X.Min, p.X.Max = -0.5, float64(len(c.Categories))-0.5
	p.X.Label.Text, p.Y.Padding = c.CategoryUnit, 6
}

// points returns each value above the index of its category.
func (s Series) points() (all plotter.XYs) {
	for i, v := range s.Values {
		all = append(all, plotter.XY{X: float64(i), Y: v})
	}
	return all
}

func (s Series) bars(width vg.Length) (*plotter.BarChart, error) {
	bars, err := plotter.NewBarChart(plotter.Values(s.Values), width)
	if err != nil {
		return nil, err
	}
	bars.Color, bars.LineStyle.Color = s.Color.light, s.Color.light // the outline keeps a tiny bar visible
	return bars, nil
}

// addLabel adds a text in the color of the series, at an offset above a point.
func (s Series) addLabel(p *plot.Plot, label string, at plotter.XY, offset vg.Length) error {
	labels, err := Series{Color: s.Color, Labels: []string{label}}.labels(plotter.XYs{at}, text.XCenter, vg.Point{Y: offset})
	if err == nil {
		p.Add(labels)
	}
	return err
}

func (s Series) labels(at plotter.XYs, align text.XAlignment, offset vg.Point) (*plotter.Labels, error) {
	labels, err := plotter.NewLabels(plotter.XYLabels{XYs: at, Labels: s.Labels})
	if err != nil {
		return nil, err
	}
	labels.Offset = offset
	for i := range labels.TextStyle {
		style := &labels.TextStyle[i]
		style.Font, style.Color = sans(textSize), s.Color.light
		style.XAlign, style.YAlign = align, text.YCenter
	}
	return labels, nil
}
