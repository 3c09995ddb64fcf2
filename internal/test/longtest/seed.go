package longtest

import (
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"sync"
	"testing"
)

// SeedEnv is the name of an environment variable that sets the result of Seed.
// memberlisttest.NewNetwork reads it, too.
const SeedEnv = "MEMBERLIST_SEED"

// Seed returns the seed of a random test, and logs how to repeat the test.
func Seed(t testing.TB) uint64 {
	t.Helper()
	seed := pickSeed(t)
	logSeed(t, seed)
	return seed
}

// pickSeed returns the number in SeedEnv, or else a random one.
func pickSeed(t testing.TB) uint64 {
	t.Helper()
	text := os.Getenv(SeedEnv)
	if text == "" {
		return rand.Uint64()
	}
	seed, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		t.Fatalf("%s: %v", SeedEnv, err)
	}
	return seed
}

func logSeed(t testing.TB, seed uint64) {
	t.Helper()
	t.Logf("to repeat this test, set %s=%d", SeedEnv, seed)
}

// ForEachSeed calls f in n subtests, each with a seed of its own. If SeedEnv is
// set, there is only one. It ends early if several have failed.
func ForEachSeed(t *testing.T, n int, f func(t *testing.T, seed uint64)) {
	t.Helper()
	if os.Getenv(SeedEnv) != "" {
		n = 1
	}
	const maxFailures = 5 // the logs of more would only hide the first ones
	for i, failures := 0, 0; i < n && failures < maxFailures; i++ {
		seed := pickSeed(t)
		passed := t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			logSeed(t, seed)
			f(t, seed)
		})
		if !passed {
			failures++
		}
	}
}

// Rand returns random numbers from Seed. It is safe for concurrent use.
func Rand(t testing.TB) *rand.Rand {
	t.Helper()
	return rand.New(&lockedSource{source: rand.NewPCG(Seed(t), 0)})
}

// lockedSource is a rand.Source that is safe for concurrent use.
type lockedSource struct {
	mu     sync.Mutex
	source rand.Source
}

func (s *lockedSource) Uint64() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.source.Uint64()
}
