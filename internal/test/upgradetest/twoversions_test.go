package upgradetest

import (
	"bytes"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

const module = "github.com/memberlist/memberlist"

// TestTwoVersionsInVirtualTime runs the tests in testdata/twoversions. They take
// minutes or measure times, so they need virtual time, and therefore the release
// and the current version in one process.
func TestTwoVersionsInVirtualTime(t *testing.T) {
	longtest.Require(t)
	longtest.RequireProgram(t, "git")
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
	t.Logf("\n%s", runTwoVersions(t, "-run=^$", "-bench=.", "-benchtime=100x"))
}

// runTwoVersions runs go test in testdata/twoversions, and returns its output.
func runTwoVersions(t *testing.T, args ...string) []byte {
	current := relocate(t, "current", "./cluster", "./memberlisttest")
	dir := checkOut(t, released)
	check(t, os.CopyFS(dir, os.DirFS(current)))
	for _, name := range []string{"go.mod", "go.sum"} { // the current version may have further dependencies
		content, err := os.ReadFile(filepath.Join("../../..", name))
		check(t, err)
		check(t, os.WriteFile(filepath.Join(dir, name), content, 0o600))
	}
	test := exec.Command("go", "test", "-trimpath", "-vet=off", "-count=1", "./programs/twoversions")
	test.Dir, test.Args = dir, append(test.Args, args...)
	test.Env = append(os.Environ(), fmt.Sprint(longtest.SeedEnv, "=", longtest.Seed(t)))
	out, err := test.CombinedOutput()
	if err != nil {
		t.Errorf("%v\n%s", err, out)
	}
	return out
}

// relocate returns a directory that has some packages of this module, and those
// that they import, in a subdirectory. Their import paths match that place.
func relocate(t *testing.T, subdir string, packages ...string) string {
	const format = `{{range .GoFiles}}{{$.ImportPath}}/{{.}} {{end}}`
	list := exec.Command("go", append([]string{"list", "-deps", "-f", format}, packages...)...)
	list.Dir = "../../.."
	files, err := list.Output()
	check(t, err)
	dir := t.TempDir()
	for file := range strings.FieldsSeq(string(files)) {
		if file, ok := strings.CutPrefix(file, module+"/"); ok {
			source, err := os.ReadFile(filepath.Join(list.Dir, file))
			check(t, err)
			source = bytes.ReplaceAll(source, []byte(`"`+module), []byte(`"`+module+"/"+subdir))
			target := filepath.Join(dir, subdir, file)
			check(t, os.MkdirAll(filepath.Dir(target), 0o700))
			check(t, os.WriteFile(target, source, 0o600))
		}
	}
	return dir
}
