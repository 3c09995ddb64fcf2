package longtest

import (
	"crypto/sha256"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"regexp"
	"strconv"
	"testing"

	"github.com/memberlist/memberlist/internal/core/emulation"
)

// The environment variables that replace the fixed seeds.
const (
	// SeedEnv sets the one seed of all tests, to repeat a failure.
	// memberlisttest.NewNetwork reads it, too.
	SeedEnv = "MEMBERLIST_SEED"
	// ExploreEnv is any text. Each text gives all tests other seeds, and long
	// runs more of them: see Runs.
	ExploreEnv = "MEMBERLIST_EXPLORE"
)

// Seed returns the seed of a random test, and logs how to repeat the test. Each
// call in one test returns the same: use ForEachSeed or subtests for more.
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
	ForEachSeedWhile(t, n, func() bool { return false }, f)
}

// ForEachSeedWhile is ForEachSeed, but then goes on with up to 50 further seeds
// while isInDoubt returns true: see Allowance.IsInDoubt.
func ForEachSeedWhile(t *testing.T, n int, isInDoubt func() bool, f func(t *testing.T, seed uint64)) {
	t.Helper()
	const (
		maxFailures = 5  // the logs of more would only hide the first ones
		maxFurther  = 50 // enough to tell a share of 3 % from one of 20 %
	)
	failures, required := 0, len(seeds(t, n))
	for i, seed := range seeds(t, n+maxFurther) {
		if i >= required && !isInDoubt() {
			return
		}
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

// subtestSeed matches the name of a test that runs within ForEachSeed.
var subtestSeed = regexp.MustCompile(`/seed_(\d+)(/|$)`)

// seeds returns the number in SeedEnv, or that of an enclosing ForEachSeed.
// Otherwise it returns the seeds with which the test has found a fault, and n
// that depend only on its name and on ExploreEnv.
func seeds(t testing.TB, n int) []uint64 {
	t.Helper()
	text := os.Getenv(SeedEnv)
	if match := subtestSeed.FindStringSubmatch(t.Name()); match != nil {
		text = match[1]
	}
	if text != "" {
		seed, err := strconv.ParseUint(text, 10, 64)
		if err != nil {
			t.Fatalf("%s: %v", SeedEnv, err)
		}
		return []uint64{seed}
	}
	var list []uint64
	if !Exploring() {
		list = Found(t)
	}
	source := sourceFor(t.Name())
	for range n {
		list = append(list, source.Uint64())
	}
	return list
}

// sourceFor returns numbers that depend only on name and on ExploreEnv.
func sourceFor(name string) rand.Source {
	return rand.NewChaCha8(sha256.Sum256([]byte(os.Getenv(ExploreEnv) + " " + name)))
}

// SeedSamples sets SeedEnv, unless it is set, to a seed that depends only on
// ExploreEnv. Call it in TestMain if tests are samples for users, and so call
// memberlisttest.NewNetwork without a seed. All tests of the package then have
// this one seed.
func SeedSamples() {
	if os.Getenv(SeedEnv) != "" {
		return
	}
	if err := os.Setenv(SeedEnv, fmt.Sprint(sourceFor("samples").Uint64())); err != nil {
		panic(err)
	}
}

// SeedRapid gives pgregory.net/rapid a seed that depends only on ExploreEnv. Its
// default is a fresh one. Call it in TestMain, before flag.Parse, so that the
// flag -rapid.seed still repeats a failure.
func SeedRapid() {
	if err := flag.Set("rapid.seed", fmt.Sprint(sourceFor("rapid").Uint64())); err != nil {
		panic(err)
	}
}

// Rand returns random numbers from Seed. It is safe for concurrent use.
func Rand(t testing.TB) *rand.Rand {
	t.Helper()
	return emulation.NewRand(Seed(t), 0)
}
