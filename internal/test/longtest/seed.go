package longtest

import (
	"crypto/sha256"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"sync"
	"testing"
)

// The environment variables that replace the fixed seeds.
const (
	// SeedEnv sets the one seed of all tests, to repeat a failure.
	// memberlisttest.NewNetwork reads it, too.
	SeedEnv = "MEMBERLIST_SEED"
	// ExploreEnv is any text. Each text gives all tests other seeds.
	ExploreEnv = "MEMBERLIST_EXPLORE"
)

// Seed returns the seed of a random test, and logs how to repeat the test.
func Seed(t testing.TB) uint64 {
	t.Helper()
	seed := seeds(t, 1)[0]
	logSeed(t, seed)
	return seed
}

// ForEachSeed calls f in a subtest for each seed that has found a fault, and for
// n more. If SeedEnv is set, there is only one. It ends early if several have
// failed.
func ForEachSeed(t *testing.T, n int, f func(t *testing.T, seed uint64)) {
	t.Helper()
	const maxFailures = 5 // the logs of more would only hide the first ones
	failures := 0
	for _, seed := range seeds(t, n) {
		passed := t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			logSeed(t, seed)
			f(t, seed)
		})
		if !passed {
			failures++
		}
		if failures == maxFailures {
			return
		}
	}
}

func logSeed(t testing.TB, seed uint64) {
	t.Helper()
	t.Logf("to repeat this test, set %s=%d", SeedEnv, seed)
}

// seeds returns the number in SeedEnv, or else the seeds with which the test has
// found a fault, and its next n.
func seeds(t testing.TB, n int) []uint64 {
	t.Helper()
	if text := os.Getenv(SeedEnv); text != "" {
		seed, err := strconv.ParseUint(text, 10, 64)
		if err != nil {
			t.Fatalf("%s: %v", SeedEnv, err)
		}
		return []uint64{seed}
	}
	var list []uint64
	explore := os.Getenv(ExploreEnv)
	if explore == "" {
		list = slices.Clone(found[t.Name()])
	}
	for range n {
		list = append(list, nextSeed(explore+" "+t.Name()))
	}
	return list
}

// sequences holds a *lockedSource for each name that nextSeed has seen.
var sequences sync.Map

// nextSeed returns the next number of a sequence that depends only on its name.
// So other tests do not change the seeds of a test, and a test that is repeated,
// in a loop or by -count, gets further ones.
func nextSeed(name string) uint64 {
	sequence, _ := sequences.LoadOrStore(name, &lockedSource{source: rand.NewChaCha8(sha256.Sum256([]byte(name)))})
	return sequence.(rand.Source).Uint64()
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
