package upgradetest

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

// TestTombstonesOfDelegate runs the tests in testdata/tombstones with the current
// examples/delegate, and with the last one whose tombstones never expire. They need
// virtual time, and therefore both programs in one process, with the current library.
func TestTombstonesOfDelegate(t *testing.T) {
	longtest.Require(t)
	longtest.RequireProgram(t, "git")
	t.Parallel()
	files := make(overlay)
	files.addExample(t, "old", checkOut(t, "d5c1caba"))
	files.addExample(t, "current", "../../..")
	test := exec.Command("go", "test", "-overlay", files.save(t), "-vet=off", "-count=1", "./testdata/tombstones")
	test.Env = append(os.Environ(), fmt.Sprint(longtest.SeedEnv, "=", longtest.Seed(t)))
	if out, err := test.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}

// An overlay maps the paths that the go command sees to the files with their contents.
type overlay map[string]string

// addExample adds examples/delegate of a checkout to a package in testdata/tombstones.
func (o overlay) addExample(t *testing.T, pkg, checkout string) {
	files, err := filepath.Glob(filepath.Join(checkout, "examples", "delegate", "*.go"))
	check(t, err)
	for _, file := range files {
		if !strings.HasSuffix(file, "_test.go") {
			source, err := os.ReadFile(file)
			check(t, err)
			source = bytes.Replace(source, []byte("package main"), []byte("package "+pkg), 1)
			o[filepath.Join("testdata", "tombstones", pkg, filepath.Base(file))] = tempFile(t, "source.go", source)
		}
	}
}

// save returns the value for the flag -overlay.
func (o overlay) save(t *testing.T) string {
	text, err := json.Marshal(map[string]overlay{"Replace": o})
	check(t, err)
	return tempFile(t, "overlay.json", text)
}

// tempFile writes a file into a new temporary directory, and returns its path.
func tempFile(t *testing.T, name string, content []byte) string {
	path := filepath.Join(t.TempDir(), name)
	check(t, os.WriteFile(path, content, 0o600))
	return path
}
