package numfmt

import (
	"math"
	"testing"
)

func TestRounded(t *testing.T) {
	for v, want := range map[float64]string{
		0: "0", 0.0704: "0.070", 0.963: "0.96", 0.999: "1.0", 4.02: "4.0", 9.97: "10", 149: "150", 996: "1,000",
		49_967: "50,000", 1_234_567: "1,200,000", math.Inf(1): "+Inf", math.NaN(): "NaN",
	} {
		if got := Rounded(v); got != want {
			t.Errorf("%v is rounded to %q, want %q", v, got, want)
		}
	}
}
