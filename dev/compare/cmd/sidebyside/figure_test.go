package main

import "testing"

func TestNumberIn(t *testing.T) {
	for text, want := range map[string]float64{"5,600 ms": 5600, "0.1 s": 0.1, "over 120 s": 120, "missed": 0, "": 0} {
		if got, err := numberIn(text); got != want || (err != nil) != (want == 0) {
			t.Errorf("%q has the number %v, want %v: %v", text, got, want, err)
		}
	}
}
