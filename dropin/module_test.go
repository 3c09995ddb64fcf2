package memberlist_test

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// reference is the version of hashicorp/memberlist with which this library is
// compared.
const reference = "v0.7.0"

// Values for the parameter ours of copyModule and programOutput.
const (
	withReference   = false
	withThisLibrary = true
)

// moduleCopy is a copy of a module that uses hashicorp/memberlist.
type moduleCopy struct {
	dir  string
	ours bool // built with this library instead of hashicorp/memberlist
}

// copyModule copies the module in the folder src. If ours is true, replace
// directives in the copy replace hashicorp/memberlist by this library.
func copyModule(t *testing.T, src string, ours bool) moduleCopy {
	t.Helper()
	m := moduleCopy{dir: t.TempDir(), ours: ours}
	if err := os.CopyFS(m.dir, os.DirFS(src)); err != nil {
		t.Fatal(err)
	}
	// Files from the module cache are read-only.
	for _, file := range []string{"go.mod", "go.sum"} {
		if err := os.Chmod(filepath.Join(m.dir, file), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	edit := []string{"mod", "edit", "-require=github.com/hashicorp/memberlist@" + reference}
	if ours {
		edit = append(edit, replaceFlags(t)...)
		m.addChecksums(t)
	}
	if out, err := m.run("go", edit...); err != nil {
		t.Fatalf("go mod edit: %v\n%s", err, out)
	}
	return m
}

// addChecksums adds the lines of dropin/go.sum to the go.sum of the copy.
// Without them, the go command would need a checksum server.
func (m moduleCopy) addChecksums(t *testing.T) {
	t.Helper()
	ours, err := os.ReadFile("go.sum")
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(m.dir, "go.sum")
	theirs, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	lines := slices.Concat(bytes.Split(theirs, []byte("\n")), bytes.Split(ours, []byte("\n")))
	slices.SortFunc(lines, bytes.Compare)
	lines = slices.CompactFunc(lines, bytes.Equal)
	if err := os.WriteFile(path, append(bytes.TrimSpace(bytes.Join(lines, []byte("\n"))), '\n'), 0o644); err != nil {
		t.Fatal(err)
	}
}

// run runs a command in the folder of the copy and returns its output.
func (m moduleCopy) run(name string, args ...string) (string, error) {
	cmd := exec.Command(name, args...)
	cmd.Dir = m.dir
	cmd.Env = append(os.Environ(), "GOFLAGS="+os.Getenv("GOFLAGS")+" -mod=mod", "GOWORK=off") // -mod=mod lets the go command change go.mod
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// checkLibrary checks that the copy uses the library that m.ours selects.
func (m moduleCopy) checkLibrary(t *testing.T) {
	t.Helper()
	out, err := m.run("go", "list", "-m", "-f", "{{with .Replace}}{{.Dir}}{{end}}", "github.com/hashicorp/memberlist")
	usesOurs := strings.TrimSpace(out) == absolute(t, ".")
	if err != nil || usesOurs != m.ours {
		t.Fatalf("%s: replaced by %q, %v", m, out, err)
	}
}

func (m moduleCopy) String() string {
	if m.ours {
		return "ours"
	}
	return fmt.Sprint("the reference ", reference)
}

// absolute returns the absolute path of a file or folder.
func absolute(t *testing.T, path string) string {
	t.Helper()
	abs, err := filepath.Abs(path)
	if err != nil {
		t.Fatal(err)
	}
	return abs
}

// newModule creates a module without source files. require is a module and its
// version. ours is as for copyModule.
func newModule(t *testing.T, ours bool, require string) moduleCopy {
	t.Helper()
	m := moduleCopy{dir: t.TempDir(), ours: ours}
	m.write(t, "go.mod", "module program\n\ngo 1.27.0\n\nrequire "+require+"\n")
	if ours {
		m.mustRun(t, "go", append([]string{"mod", "edit"}, replaceFlags(t)...)...)
	}
	return m
}

// replaceFlags returns the flags of go mod edit that select this library.
func replaceFlags(t *testing.T) []string {
	return []string{
		"-replace=github.com/hashicorp/memberlist=" + absolute(t, "."), // the module dropin
		"-replace=github.com/memberlist/memberlist=" + absolute(t, ".."),
	}
}

// write writes a file into the module.
func (m moduleCopy) write(t *testing.T, name, content string) {
	t.Helper()
	if err := os.WriteFile(filepath.Join(m.dir, name), []byte(content), 0o644); err != nil {
		t.Fatal(err)
	}
}

// mustRun is run, but ends the test if the command fails.
func (m moduleCopy) mustRun(t *testing.T, name string, args ...string) {
	t.Helper()
	if out, err := m.run(name, args...); err != nil {
		t.Fatalf("%s %s with %s: %v\n%s", name, strings.Join(args, " "), m, err, out)
	}
}
