package chart

import (
	"bytes"
	"fmt"
	"html"
	"image/color"
	"regexp"
	"strconv"
	"strings"

	"gonum.org/v1/plot"
	"gonum.org/v1/plot/font"
	"gonum.org/v1/plot/text"
	"gonum.org/v1/plot/vg"
	"gonum.org/v1/plot/vg/draw"
	"gonum.org/v1/plot/vg/vgsvg"
)

// A Color has a shade for each color scheme.
type Color struct{ light, dark rgb }

// The colors are those of the diagrams in docs/img. Colorblind readers can tell
// these three apart.
var (
	Blue   = Color{0x3b5bdb, 0x91a7ff}
	Gray   = Color{0x5b6678, 0x98a2b3}
	Orange = Color{0xc25e00, 0xffa94d}
)

var (
	background = Color{0xffffff, 0x161b22}
	foreground = Color{0x1b1f27, 0xe6e9ef}
)

// rgb is a color in the notation of CSS.
type rgb uint32

func (c rgb) RGBA() (r, g, b, a uint32) {
	return color.RGBA{R: uint8(c >> 16), G: uint8(c >> 8), B: uint8(c), A: 0xff}.RGBA()
}

func (c rgb) String() string { return fmt.Sprintf("#%06X", uint32(c)) }

// Sizes, in points.
const (
	imageWidth, margin  = 640, 12
	titleSize, textSize = 13, 11
)

func sans(size vg.Length) font.Font {
	return font.Font{Typeface: "Liberation", Variant: "Sans", Size: size}
}

// newPlot returns an empty plot in the light colors.
func newPlot(title string) *plot.Plot {
	p := plot.New()
	p.BackgroundColor = nil
	styles := []*text.Style{&p.Title.TextStyle, &p.Legend.TextStyle}
	for _, axis := range []*plot.Axis{&p.X, &p.Y} {
		axis.Color, axis.Tick.Color, axis.Label.Padding = Gray.light, Gray.light, 6
		styles = append(styles, &axis.Label.TextStyle, &axis.Tick.Label)
	}
	for _, style := range styles {
		style.Font, style.Color = sans(textSize), foreground.light
	}
	p.Title.Text, p.Title.TextStyle.Font, p.Title.Padding = title, sans(titleSize), margin
	p.Legend.Top, p.Legend.Left, p.Legend.Padding = true, true, 4
	return p
}

// render returns the plot as an image. The image has its own background, because
// a page's color scheme can differ from the browser's.
func render(p *plot.Plot, height vg.Length) ([]byte, error) {
	svg := vgsvg.New(imageWidth, height)
	canvas := draw.New(svg)
	canvas.SetColor(background.light)
	canvas.Fill(canvas.Path())
	p.Draw(draw.Crop(canvas, margin, -margin, margin, -margin))
	var image bytes.Buffer
	if _, err := svg.WriteTo(&image); err != nil {
		return nil, err
	}
	head := fmt.Sprintf("<title>%s</title>\n<style>\n%s</style>\n", html.EscapeString(p.Title.Text), styleSheet())
	return []byte(strings.Replace(withTextLengths(image.String()), "<g ", head+"<g ", 1)), nil
}

// textElement matches a text of vgsvg. Its groups are the size and the content.
var textElement = regexp.MustCompile(`<text [^>]*font-size:(\d+)px[^>]*>([^<]*)`)

// withTextLengths gives each text the width that the layout has reserved for it.
// Otherwise, texts overlap in a browser that substitutes a wider font.
func withTextLengths(image string) string {
	return textElement.ReplaceAllStringFunc(image, func(element string) string {
		groups := textElement.FindStringSubmatch(element)
		size, _ := strconv.Atoi(groups[1]) // has only digits
		face := font.DefaultCache.Lookup(sans(textSize), vg.Length(size))
		width := face.Width(html.UnescapeString(groups[2]))
		return fmt.Sprintf(`<text textLength="%.1f" lengthAdjust="spacingAndGlyphs"%s`, width, strings.TrimPrefix(element, "<text"))
	})
}

// styleSheet overrides the inline styles that vgsvg writes. It adds the dark
// colors, and fonts with the same metrics for systems without Liberation Sans.
func styleSheet() string {
	var b strings.Builder
	b.WriteString("text { font-family: 'Liberation Sans', Arial, Helvetica, sans-serif !important; }\n")
	b.WriteString("@media (prefers-color-scheme: dark) {\n")
	for _, c := range []Color{background, foreground, Blue, Gray, Orange} {
		for _, property := range []string{"fill", "stroke"} {
			fmt.Fprintf(&b, "[style*='%s:%v'] { %s: %v !important; }\n", property, c.light, property, c.dark)
		}
	}
	return b.String() + "}\n"
}
