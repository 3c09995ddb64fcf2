package main

import (
	_ "embed"
	"errors"
	"fmt"
	"html/template"
	"math"
	"os"
	"path/filepath"
	"strings"
)

//go:embed page.html
var pageText string

// page is the input of the HTML template.
type page struct {
	Title   string
	Command string
	Notes   []string
	Tables  []pageTable
	Plots   []template.HTML
	Data    data
}

// pageTable is a table of the report on the page.
type pageTable struct {
	Title string
	Head  []string
	Rows  [][]string
}

// data holds the plotted data, which is embedded in the page as JSON.
type data struct {
	Series []dataSeries
	Frames []frame
}

// dataSeries is the distribution of one measured quantity.
type dataSeries struct {
	Name, Part, Unit string
	Quantiles        []float64 // at 0, 1/200, 2/200 … 1
	Samples, Never   int       // number of measured values, and of expected events that did not happen
}

// createFiles creates the HTML file and the folder for the plots, if they are
// requested. If that fails, the error is reported before the runs begin.
func (p *plan) createFiles() error {
	var errs []error
	if p.plots != "" {
		errs = append(errs, os.MkdirAll(p.plots, 0o755))
	}
	if p.html != "" {
		f, err := os.OpenFile(p.html, os.O_CREATE|os.O_WRONLY, 0o644)
		if err == nil {
			err = f.Close()
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// writeFiles writes the HTML page and the SVG files, if they are requested.
func (r *report) writeFiles() error {
	plots := r.allPlots()
	var errs []error
	if dir := r.plan.plots; dir != "" {
		for i := range plots {
			file := filepath.Join(dir, r.plan.scenario.name+"-"+plots[i].name+".svg")
			errs = append(errs, os.WriteFile(file, []byte(plots[i].svg()+"\n"), 0o644))
		}
	}
	if r.plan.html != "" {
		errs = append(errs, r.writePage(plots))
	}
	return errors.Join(errs...)
}

// writePage writes the HTML page with the tables and the plots.
func (r *report) writePage(plots []plot) error {
	t, err := template.New("page").Parse(pageText)
	if err != nil {
		return err
	}
	p := page{Title: r.title(), Command: "memberlist-sim " + strings.Join(r.plan.args, " "), Data: r.data()}
	for i := range r.tables {
		p.Tables = append(p.Tables, pageTable{r.tables[i].title, r.tables[i].head[1:], r.tables[i].rows})
	}
	for i := range plots {
		p.Plots = append(p.Plots, template.HTML(plots[i].svg()))
	}
	if len(r.results) > 1 {
		p.Notes = append(p.Notes, fmt.Sprintf("Known members and bytes over time are from the first of %d runs, the distributions from all runs.", len(r.results)))
	}
	f, err := os.Create(r.plan.html)
	if err != nil {
		return err
	}
	return errors.Join(t.Execute(f, p), f.Close())
}

// allPlots returns the plots of the report, or nil if no plots are requested.
func (r *report) allPlots() []plot {
	frames := r.results[0].frames // only the first run has frames
	if len(frames) == 0 {
		return nil
	}
	list := []plot{r.memberCountPlot(frames)}
	list = append(list, r.delayPlots()...)
	mean, maximum := curve{name: "mean of all nodes"}, curve{name: "maximum of all nodes"}
	for i := range frames {
		mean.points = append(mean.points, [2]float64{frames[i].At, frames[i].Mean})
		maximum.points = append(maximum.points, [2]float64{frames[i].At, frames[i].Most})
	}
	return append(list, plot{name: "bytes", title: "Bytes sent, " + r.title(), x: "seconds", y: "bytes per second", curves: []curve{mean, maximum}})
}

// memberCountPlot plots how many members each node has in its member list over
// time.
func (r *report) memberCountPlot(frames []frame) plot {
	interval := r.plan.duration.Seconds() / float64(len(frames)) // time between two frames
	healthy, faulty := cloud{name: "nodes", width: interval, thick: true}, cloud{name: "nodes with faults", width: interval}
	bin := binSize(frames)
	for i := range frames {
		f := &frames[i]
		healthy.addFrame(f.At-interval, f.Sizes, bin)
		faulty.addFrame(f.At-interval, f.Faulty, bin)
	}
	p := plot{name: "views", title: "Size of every node's view, " + r.title(), x: "seconds", y: "members", clouds: []cloud{healthy}}
	if len(faulty.strokes) > 0 {
		p.clouds = append(p.clouds, faulty)
	}
	return p
}

// maxLines is the approximate maximum number of different member counts that a
// plot shows. It limits the size of the plot. More lines would merge at its
// height.
const maxLines = 100

// binSize returns how many successive member counts are drawn as one line. For
// example, a bin size of 10 draws the counts 50 to 59 as one line at 50.
func binSize(frames []frame) int {
	minimum, maximum := math.MaxInt, 0
	for i := range frames {
		for _, sizes := range [][][2]int{frames[i].Sizes, frames[i].Faulty} {
			for _, s := range sizes {
				minimum, maximum = min(minimum, s[0]), max(maximum, s[0])
			}
		}
	}
	return max(1, (maximum-minimum)/maxLines)
}

// addFrame adds the strokes of one frame, which begin at startTime. There is
// one stroke for each member count, or for each bin of them: see binSize. sizes
// has the same format as frame.Sizes.
func (c *cloud) addFrame(startTime float64, sizes [][2]int, bin int) {
	allNodes := 0
	for _, s := range sizes {
		allNodes += s[1]
	}
	first := len(c.strokes) // index of the first stroke of this frame
	for _, s := range sizes {
		members, nodes := s[0], s[1]
		y, fraction := float64(members/bin*bin), float64(nodes)/float64(allNodes)
		if last := len(c.strokes) - 1; last >= first && c.strokes[last].y == y {
			c.strokes[last].fraction += fraction
		} else {
			c.strokes = append(c.strokes, stroke{startTime, y, fraction})
		}
	}
}

// delayPlots returns one plot for each variant of the protocol. Each plot shows
// the cumulative distributions of the measured delays.
func (r *report) delayPlots() (list []plot) {
	for i, pooled := range r.pooled {
		p := plot{name: "times", title: "Delays, " + r.title(), x: "seconds", y: "fraction"}
		if len(r.pooled) > 1 {
			p.name += "-" + r.plan.variants[i].name
			p.title += ", " + r.plan.variants[i].title
		}
		for _, s := range pooled {
			if s.unit != seconds || len(s.samples) < 2 {
				continue
			}
			c := curve{name: s.name}
			for q, delay := range s.quantiles() {
				c.points = append(c.points, [2]float64{delay, float64(q) / numQuantiles * s.fractionHappened()})
			}
			p.curves = append(p.curves, c)
		}
		if len(p.curves) > 0 {
			list = append(list, p)
		}
	}
	return list
}

// numQuantiles is the number of intervals into which a plotted distribution is
// divided. Each is then about one pixel high.
const numQuantiles = 200

// quantiles returns the quantiles 0, 1/200, 2/200 and so on up to 1.
func (s *series) quantiles() (list []float64) {
	for i := range numQuantiles + 1 {
		list = append(list, s.quantile(float64(i)/numQuantiles))
	}
	return list
}

// fractionHappened returns the fraction of the expected events that have
// happened.
func (s *series) fractionHappened() float64 {
	return float64(len(s.samples)) / float64(len(s.samples)+s.never)
}

// data returns the measured data that the page contains as JSON.
func (r *report) data() data {
	d := data{Frames: r.results[0].frames}
	for i, pooled := range r.pooled {
		for _, s := range pooled {
			x := dataSeries{Name: s.name, Part: r.plan.variants[i].title, Unit: string(s.unit), Samples: len(s.samples), Never: s.never}
			if len(s.samples) > 0 {
				x.Quantiles = s.quantiles()
			}
			d.Series = append(d.Series, x)
		}
	}
	return d
}
