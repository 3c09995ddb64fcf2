package chart

import (
	"encoding/xml"
	"math"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

func chartWith(value float64) Chart {
	return Chart{Title: "a & b", Unit: "ms", Categories: []string{"small"}, Series: []Series{
		{Name: "first", Color: Blue, Values: []float64{value}, Labels: []string{"little"}},
		{Name: "second", Color: Orange, Values: []float64{200}, Labels: []string{"much"}},
	}}
}

func TestImagesAreLegible(t *testing.T) {
	c := chartWith(0.5)
	for name, draw := range map[string]func() ([]byte, error){"grouped": c.GroupedBars, "horizontal": c.HorizontalBars, "lines": c.LogLines} {
		t.Run(name, func(t *testing.T) {
			image, err := draw()
			if err != nil {
				t.Fatal(err)
			}
			if err := xml.Unmarshal(image, new(struct{})); err != nil {
				t.Error(err)
			}
			sheet, body, _ := strings.Cut(string(image), "</style>")
			for _, text := range []string{"first", "second", "little", "much", "ms"} {
				if !regexp.MustCompile(`textLength[^>]*fill:#\w+"\s*>[^<]*` + text + "<").MatchString(body) {
					t.Errorf("the text %q is missing, or lacks its width or color", text)
				}
			}
			for _, paint := range regexp.MustCompile(`(fill|stroke):#\w+`).FindAllString(body, -1) {
				if !strings.Contains(sheet, paint) {
					t.Fatalf("%s has no dark shade", paint)
				}
			}
		})
	}
}

func TestLogLinesRejectZero(t *testing.T) {
	if _, err := chartWith(0).LogLines(); err == nil {
		t.Error("no error")
	}
}

// linesOf draws two series as lines.
func linesOf(t *testing.T, first, second Series) string {
	t.Helper()
	image, err := Chart{Categories: []string{"small", "large"}, Series: []Series{first, second}}.LogLines()
	if err != nil {
		t.Fatal(err)
	}
	return string(image)
}

// positionOf returns where an image shows a text.
func positionOf(t *testing.T, image, text string) (x, y float64) {
	t.Helper()
	groups := regexp.MustCompile(` x="([^"]+)" y="([^"]+)"[^>]*>` + text + "<").FindStringSubmatch(image)
	if groups == nil {
		t.Fatalf("the text %q is missing", text)
	}
	x, _ = strconv.ParseFloat(groups[1], 64)
	y, _ = strconv.ParseFloat(groups[2], 64)
	return x, y
}

func TestLabelsOfCloseLinesStayApart(t *testing.T) {
	for _, value := range []float64{1.5, 1.99, 2, 2.01, 2.6} {
		image := linesOf(t, Series{Values: []float64{2}, Labels: []string{"one"}}, Series{Values: []float64{value}, Labels: []string{"other"}})
		_, one := positionOf(t, image, "one")
		_, other := positionOf(t, image, "other")
		if distance := math.Abs(one - other); distance < textSize {
			t.Errorf("the labels of 2 and %g are only %.1f points apart", value, distance)
		}
	}
}

func TestLineSaysWhyItEnds(t *testing.T) {
	image := linesOf(t, Series{Values: []float64{20}, Labels: []string{"last"}, Ending: "stop"}, Series{Values: []float64{1, 2}, Labels: []string{"1", "2"}})
	last, _ := positionOf(t, image, "last")
	if ending, _ := positionOf(t, image, "stop"); ending < last+imageWidth/4 {
		t.Errorf("the ending is at %.0f, which is not in the category after the last value at %.0f", ending, last)
	}
}

func TestLineCanBeDashed(t *testing.T) {
	for _, isDashed := range []bool{false, true} {
		solid := Series{Values: []float64{1, 2}, Labels: []string{"1", "2"}}
		other := solid
		other.IsDashed = isDashed
		if got := strings.Contains(linesOf(t, solid, other), "stroke-dasharray"); got != isDashed {
			t.Errorf("IsDashed is %t, but the image has dashes: %t", isDashed, got)
		}
	}
}
