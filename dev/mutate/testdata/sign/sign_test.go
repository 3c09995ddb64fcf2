package sign

import "testing"

func TestOf(t *testing.T) {
	if Of(0) != 0 || Of(5) != 1 {
		t.Error("wrong sign")
	}
}

func TestIsDigit(t *testing.T) {
	if !IsDigit(5) || IsDigit(10) {
		t.Error("wrong digits")
	}
}
