package upgradetest

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"testing"

	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

// TestTwoVersionsInVirtualTime runs the tests in testdata/twoversions. They take
// minutes or measure times, so they need virtual time, and therefore the release
// and the current version in one process.
func TestTwoVersionsInVirtualTime(t *testing.T) {
	longtest.Require(t)
	t.Parallel()
	runTwoVersions(t)
}

var compareCalls = flag.Bool("calls", false, "run TestCostOfCalls")

// TestCostOfCalls logs the benchmark in testdata/twoversions, which compares the calls
// of a map with those of the release.
func TestCostOfCalls(t *testing.T) {
	if !*compareCalls {
		t.Skip("a measurement; set -calls to run it")
	}
	t.Logf("\n%s", runTwoVersions(t, "-test.run=^$", "-test.bench=.", "-test.benchtime=100x"))
}

// runTwoVersions runs the test program of testdata/twoversions, and returns its output.
func runTwoVersions(t *testing.T, args ...string) []byte {
	test := exec.Command(compile(t, testdata+"/twoversions", "test", "-c", "-vet=off"), append(args, "-test.timeout=30m")...)
	test.Env = append(os.Environ(), fmt.Sprint(longtest.SeedEnv, "=", longtest.Seed(t)))
	out, err := test.CombinedOutput()
	if err != nil {
		t.Errorf("%v\n%s", err, out)
	}
	return out
}
