package chart

import (
	"encoding/xml"
	"regexp"
	"strings"
	"testing"
)

func chartWith(value float64) Chart {
	return Chart{Title: "a & b", Unit: "ms", Categories: []string{"small"}, Series: []Series{
		{"first", Blue, []float64{value}, []string{"little"}},
		{"second", Orange, []float64{200}, []string{"much"}},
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
