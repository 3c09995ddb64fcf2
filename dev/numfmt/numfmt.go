// Package numfmt formats measured figures for the manual.
package numfmt

import (
	"fmt"
	"math"
)

// Rounded formats a figure that is not negative with two significant digits,
// because further ones differ from run to run. Commas separate the thousands.
func Rounded(v float64) string {
	if v == 0 || math.IsNaN(v) || math.IsInf(v, 0) { // a ratio, if all calls have failed
		return fmt.Sprint(v)
	}
	step := math.Pow(10, math.Floor(math.Log10(v))-1)
	v = math.Round(v/step) * step
	if v < 10 {
		return fmt.Sprintf("%#.2g", v)
	}
	return Count(int(math.Round(v)))
}

// Count formats an exact number that is not negative. Commas separate the
// thousands.
func Count(n int) string {
	text := fmt.Sprint(n)
	for i := len(text) - 3; i > 0; i -= 3 {
		text = text[:i] + "," + text[i:]
	}
	return text
}
