package memberlist_test

import (
	"encoding/json"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// consumer is a module that uses hashicorp/memberlist. Its own tests show
// whether it works with this library, too.
type consumer struct {
	module, version string

	// allPackages are the packages that are tested with DROPIN_CONSUMERS=all.
	// Their tests need only the loopback interface.
	allPackages []string
	// defaultPackages are the packages that are tested otherwise. If it is nil,
	// the module is skipped.
	defaultPackages []string
	// defaultTests matches the names of the tests in defaultPackages that are
	// run. It must match each test that has ever failed only with this library.
	defaultTests string
}

// The versions of modules that several tests use.
const (
	serfVersion  = "v0.11.0"
	dskitVersion = "v0.0.0-20260909113722-8b24b9af5808"
)

var consumers = []consumer{
	{
		module: "github.com/hashicorp/serf", version: serfVersion,
		allPackages: []string{"./client/...", "./cmd/...", "./coordinate/...", "./serf/..."},
		defaultTests: "^(TestSerf_(eventsFailed|eventsJoin|eventsLeave|eventsUser|forceLeaveLeft|join|joinLeave|Join_Cancel|" +
			"PingDelegateVersioning|PingDelegateRogueCoordinate|role|state|update|reconnect)|TestKeyManager_.*|TestKeysCommandRun_.*)$",
		defaultPackages: []string{"./cmd/serf/command", "./serf"},
	},
	{
		module: "github.com/prometheus/alertmanager", version: "v0.35.1",
		allPackages: []string{"./cluster/..."}, defaultTests: ".", defaultPackages: []string{"./cluster/..."},
	},
	{ // dskit needs a fork of hashicorp/memberlist. This fork is its reference.
		module: "github.com/grafana/dskit", version: dskitVersion,
		allPackages: []string{"./kv/memberlist"},
	},
}

// minTests is the least number of tests that a consumer's pattern must select.
const minTests = 10

// TestOtherProjects runs the tests of other modules with hashicorp/memberlist
// (the reference) and with this library. Each test that passes with the
// reference must pass with this library, too. By default it runs only some
// tests, and with the reference only after a failure. With the environment
// variable DROPIN_CONSUMERS=all it runs all tests with both, which takes some
// minutes.
func TestOtherProjects(t *testing.T) {
	if testing.Short() {
		t.Skip("runs the test suites of other modules")
	}
	all := os.Getenv("DROPIN_CONSUMERS") == "all"
	for _, c := range consumers {
		packages, pattern := c.defaultPackages, c.defaultTests
		if all {
			packages, pattern = c.allPackages, "."
		}
		t.Run(c.module, func(t *testing.T) {
			if packages == nil {
				t.Skip("runs only with DROPIN_CONSUMERS=all")
			}
			src := download(t, c.module+"@"+c.version)
			got, retried := runTests(t, copyModule(t, src, withThisLibrary), packages, pattern)
			if !all && !retried && len(got) >= minTests {
				t.Logf("all %d tests pass with this library", len(got))
				return
			}
			want, _ := runTests(t, copyModule(t, src, withReference), packages, pattern)
			compare(t, got, want)
		})
	}
}

// download downloads a module and returns its folder in the module cache.
func download(t *testing.T, module string) string {
	t.Helper()
	emptyFolder := moduleCopy{dir: t.TempDir()}
	out, err := emptyFolder.run("go", "mod", "download", "-json", module)
	if start := strings.Index(out, "{"); start > 0 {
		out = out[start:] // removes messages about downloads before the JSON
	}
	var result struct{ Dir string }
	if jsonErr := json.Unmarshal([]byte(out), &result); err != nil || jsonErr != nil {
		t.Fatalf("download %s: %v, %v\n%s", module, err, jsonErr, out)
	}
	return result.Dir
}

// compare reports an error for each test that passes with the reference but
// fails with this library. ourResults are the results with this library, and
// refResults those with the reference. They are true for tests that pass.
func compare(t *testing.T, ourResults, refResults map[string]bool) {
	t.Helper()
	passed := 0
	for _, name := range slices.Sorted(maps.Keys(refResults)) {
		switch {
		case !refResults[name]:
			t.Logf("%s fails with the reference; with this library it passes: %v", name, ourResults[name])
		case !ourResults[name]:
			t.Errorf("%s passes with the reference, but fails with this library", name)
		default:
			passed++
		}
	}
	if passed < minTests {
		t.Errorf("only %d tests pass with both: the selected tests do not exist any more", passed)
	}
	t.Logf("%d tests pass with both", passed)
}

// runTests runs the tests whose names match pattern. It returns whether each
// one passes. Each key is the package and the test, with a space between them.
// A test that fails is run again alone, until it passes or has been run three
// times (tries).
func runTests(t *testing.T, m moduleCopy, packages []string, pattern string) (passes map[string]bool, retried bool) {
	t.Helper()
	passes, outputs := m.test(t, pattern, packages...)
	m.checkLibrary(t)
	for name, ok := range passes {
		pkg, test, _ := strings.Cut(name, " ")
		for try := 1; !ok && try < tries; try++ {
			result, _ := m.test(t, "^"+regexp.QuoteMeta(test)+"$", pkg)
			ok, retried = result[name], true
		}
		passes[name] = ok
		if !ok {
			t.Logf("%s fails with %s:\n%s", name, m, outputs[name])
		}
	}
	return passes, retried
}

// test runs the tests whose names match pattern once. It returns the result and
// the output of each test that was not skipped. Each key is the package and the
// test, with a space between them.
func (m moduleCopy) test(t *testing.T, pattern string, packages ...string) (passes map[string]bool, outputs map[string]string) {
	t.Helper()
	args := append([]string{"test", "-json", "-count=1", "-vet=off", "-p=1", "-timeout=10m", "-run=" + pattern}, packages...)
	out, err := m.run("go", args...)
	passes, outputs = map[string]bool{}, map[string]string{}
	for line := range strings.Lines(out) {
		var e struct{ Action, Package, Test, Output string }
		if json.Unmarshal([]byte(line), &e) != nil || e.Test == "" || strings.Contains(e.Test, "/") {
			continue // for a subtest (with a slash), the result of its test is enough
		}
		name := e.Package + " " + e.Test
		switch e.Action {
		case "run":
			passes[name] = false // until an event reports that it has passed
		case "pass":
			passes[name] = true
		case "skip":
			delete(passes, name)
		case "output":
			outputs[name] += e.Output
		}
	}
	if err != nil && !slices.Contains(slices.Collect(maps.Values(passes)), false) {
		// All tests passed, so the error has another cause, such as a compile
		// error.
		t.Fatalf("go test with %s: %v\n%s", m, err, out)
	}
	return passes, outputs
}
