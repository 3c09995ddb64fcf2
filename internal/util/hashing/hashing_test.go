package hashing

import (
	"hash/fnv"
	"math/rand"
	"testing"
	"testing/quick"

	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

func TestFNVIsThatOfTheStandardLibrary(t *testing.T) {
	same := func(a, b string) bool {
		h := fnv.New64a()
		h.Write([]byte(a + b))
		return ContinueFNV(FNV(a), b) == h.Sum64()
	}
	random := rand.New(rand.NewSource(int64(longtest.Seed(t))))
	if err := quick.Check(same, &quick.Config{Rand: random}); err != nil {
		t.Error(err) // it contains the input
	}
}

func TestMixNeverChanges(t *testing.T) {
	if got, want := Mix(1), uint64(0xb456bcfc34c2cb2c); got != want {
		t.Errorf("Mix(1) is %#x, want %#x", got, want)
	}
}
