package upgradetest

// This file builds programs with the release and with the current version.
//
// An overlay of the go command shows the release as the subdirectory "released" of this
// module, with import paths to match. So the release is compiled once for all tests, the
// build cache serves the current version, and one program can import both.

import (
	"archive/zip"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

// released is the commit of 0.18.0, from which clusters can be upgraded.
const released = "ee44d52f"

const (
	module = "github.com/memberlist/memberlist"
	root   = "../../.."

	// These are directories in the module.
	releasedDir = "released"
	testdata    = "internal/test/upgradetest/testdata"
	wordsDir    = "examples/words"
)

var (
	workDir  string     // has the overlay and the programs
	building sync.Mutex // parallel builds would each compile the packages that they share
)

func TestMain(m *testing.M) {
	var err error
	if workDir, err = os.MkdirTemp("", "upgradetest"); err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(workDir)
	m.Run()
}

// buildBoth returns the paths of a program, built with the release and with the current
// version. dir is its directory in the module.
func buildBoth(t *testing.T, dir string) (old, current string) {
	return build(t, path.Join(releasedDir, dir)), build(t, dir)
}

// build returns the path of the program in a directory of the module.
func build(t *testing.T, dir string) string { return compile(t, dir, "build") }

// compile runs "go build" or "go test -c" for a directory, unless another test has done so.
// It returns the path of the program.
func compile(t *testing.T, dir string, command ...string) string {
	overlay := requireOverlay(t)
	building.Lock()
	defer building.Unlock()
	program := filepath.Join(workDir, strings.ReplaceAll(dir, "/", "-")+".exe") // Windows needs the suffix
	if _, err := os.Stat(program); err == nil {
		return program
	}
	cmd := exec.Command("go", append(command, "-overlay", overlay, "-buildvcs=false", "-ldflags=-s -w", "-o", program, "./"+dir)...)
	cmd.Dir = root
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %v\n%s", cmd, err, out)
	}
	return program
}

var errNoRelease = errors.New("commit " + released + " is not available")

// requireOverlay returns the path of the overlay. Outside CI, it skips the test if the
// repository lacks the release.
func requireOverlay(t *testing.T) string {
	longtest.RequireProgram(t, "git")
	file, err := writeOverlay()
	if errors.Is(err, errNoRelease) && os.Getenv("CI") == "" {
		t.Skip(err)
	}
	check(t, err)
	return file
}

var writeOverlay = sync.OnceValues(func() (string, error) {
	release, err := readRelease()
	if err != nil {
		return "", err
	}
	o, current := overlay{Replace: make(map[string]string)}, os.DirFS(root)
	err = errors.Join(o.addReleased(release, "."), o.addReleased(current, testdata), o.addReleased(current, wordsDir))
	file := filepath.Join(workDir, "overlay.json")
	content, _ := json.Marshal(o) // cannot fail for this type
	return file, errors.Join(err, os.WriteFile(file, content, 0o600))
})

// readRelease returns the files of the release, without those that no program needs.
func readRelease() (fs.FS, error) {
	git := exec.Command("git", "archive", "--format=zip", "-0", released, ":!go.mod", ":!*_test.go", ":!*testdata/*", ":!dev", ":!docs")
	git.Dir = root
	archive, err := git.Output()
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errNoRelease, err)
	}
	return zip.NewReader(bytes.NewReader(archive), int64(len(archive)))
}

// overlay is the content of the file for the go command's flag -overlay.
type overlay struct {
	Replace map[string]string // the file with the content, by its path in the module
}

// addReleased adds a directory below releasedDir. Its files then import the release.
func (o overlay) addReleased(files fs.FS, dir string) error {
	return fs.WalkDir(files, dir, func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		content, err := fs.ReadFile(files, name)
		return errors.Join(err, o.add(path.Join(releasedDir, name), content))
	})
}

// add adds a file. Below releasedDir, it changes the import paths of this module.
func (o overlay) add(name string, content []byte) error {
	if strings.HasPrefix(name, releasedDir+"/") && path.Ext(name) == ".go" {
		content = bytes.ReplaceAll(content, []byte(`"`+module), []byte(`"`+module+"/"+releasedDir))
	}
	o.Replace[name] = filepath.Join(workDir, fmt.Sprint("file", len(o.Replace), path.Ext(name)))
	return os.WriteFile(o.Replace[name], content, 0o600)
}
