package user

import (
	"testing"

	"example.com/sample/sign"
)

func TestNegative(t *testing.T) {
	if sign.Of(-5) != -1 {
		t.Error("wrong sign")
	}
}
