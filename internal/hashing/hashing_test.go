package hashing

import (
	"hash/fnv"
	"testing"
	"testing/quick"
)

func TestFNVIsThatOfTheStandardLibrary(t *testing.T) {
	same := func(a, b string) bool {
		h := fnv.New64a()
		h.Write([]byte(a + b))
		return ContinueFNV(FNV(a), b) == h.Sum64()
	}
	if err := quick.Check(same, nil); err != nil {
		t.Error(err) // it contains the input
	}
}

func TestMixNeverChanges(t *testing.T) {
	if got, want := Mix(1), uint64(0xb456bcfc34c2cb2c); got != want {
		t.Errorf("Mix(1) is %#x, want %#x", got, want)
	}
}
