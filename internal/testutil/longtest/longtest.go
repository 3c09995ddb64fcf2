// Package longtest makes tests short by default, so that go test ./... can run
// after each change. Long runs repeat random tests more often, and include tests
// that wait in real time, need much memory or link programs.
package longtest

import (
	"flag"
	"os"
	"runtime/debug"
	"slices"
	"testing"
)

// Env is the name of an environment variable. If it is set and not empty, the
// tests run for longer.
const Env = "MEMBERLIST_LONG_TESTS"

// Enabled reports whether the long runs are selected. Call it from a test, not
// from the initialization of a package: the go command takes the variable into
// account for cached results only if a test has read it.
func Enabled() bool { return os.Getenv(Env) != "" }

// Pick returns longValue if the long runs are selected, and briefValue
// otherwise.
func Pick[T any](briefValue, longValue T) T {
	if Enabled() {
		return longValue
	}
	return briefValue
}

// Exploring reports whether ExploreEnv is set. Long runs then also include what
// only repeats a test, with more seeds or against more releases.
func Exploring() bool { return os.Getenv(ExploreEnv) != "" }

// Runs returns how often a random test runs: brief times by default, and all
// times in a long run that explores. Other long runs have the same seeds each
// time, so they take only a twentieth of all, but at least brief.
func Runs[T int | uint64](brief, all T) T {
	if Exploring() {
		return Pick(brief, all)
	}
	return Pick(brief, max(brief, (all+19)/20))
}

// Race reports whether the test runs with the race detector. It makes tests
// about ten times slower, changes the order in which goroutines run, and makes
// sync.Pool drop items at random.
func Race() bool {
	info, _ := debug.ReadBuildInfo()
	return info != nil && slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"})
}

// WaitTogether lets all parallel tests of a package run at the same time, also on
// computers with few processors: they mostly wait.
func WaitTogether() {
	flag.Parse()
	if err := flag.Set("test.parallel", "8"); err != nil {
		panic(err)
	}
}

// Require skips a test unless the long runs are selected.
func Require(t testing.TB) {
	t.Helper()
	if !Enabled() {
		t.Skipf("takes long; set %s to run it", Env)
	}
}
