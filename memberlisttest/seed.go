package memberlisttest

import (
	"math/rand/v2"
	"os"
	"strconv"
	"testing"
)

// seedEnv is the environment variable that replaces the random seed of a test.
const seedEnv = "MEMBERLIST_SEED"

// defaultSeed returns the seed of a Network without WithSeed. Outside of tests,
// where t is nil, it is always random.
func defaultSeed(t testing.TB) uint64 {
	text := os.Getenv(seedEnv)
	if t == nil || text == "" {
		return rand.Uint64()
	}
	seed, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		t.Fatalf("memberlisttest: %s is %q, want the number that a failed test has logged", seedEnv, text)
	}
	return seed
}

// seedOf returns the seed that a Network with these options would have.
func seedOf(t testing.TB, options []Option) uint64 {
	var n Network
	n.applyOptions(t, options)
	return n.Seed()
}
