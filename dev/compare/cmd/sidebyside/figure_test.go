package main

import "testing"

func TestRounded(t *testing.T) {
	for v, want := range map[float64]string{
		0: "0", 0.0704: "0.070", 0.963: "0.96", 0.999: "1.0", 4.02: "4.0", 9.97: "10", 149: "150", 996: "1,000", 11314: "11,000", 1234567: "1,200,000",
	} {
		if got := rounded(v); got != want {
			t.Errorf("%v is rounded to %q, want %q", v, got, want)
		}
	}
}

func TestNumberIn(t *testing.T) {
	for text, want := range map[string]float64{"5,600 ms": 5600, "0.1 s": 0.1, "over 120 s": 120, "missed": 0, "": 0} {
		if got, err := numberIn(text); got != want || (err != nil) != (want == 0) {
			t.Errorf("%q has the number %v, want %v: %v", text, got, want, err)
		}
	}
}
