package repocheck

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
)

// root is the folder of the module that is checked.
const root = "../.."

const modulePath = "github.com/memberlist/memberlist"

// sourceFile is a Go file of that module, or of a tool in dev.
type sourceFile struct {
	path string // relative to the root, with slashes
	dir  string // "." is the root package
	test bool
	tree *ast.File
}

// positions has the positions of all files.
var positions = token.NewFileSet()

// at returns the file and line of a node.
func (f *sourceFile) at(n ast.Node) string {
	return fmt.Sprintf("%s:%d", f.path, positions.Position(n.Pos()).Line)
}

// imports returns the imported packages. The keys are their paths, the values
// are the names that the file uses for them.
func (f *sourceFile) imports() map[string]string {
	names := make(map[string]string)
	for _, spec := range f.tree.Imports {
		path, _ := strconv.Unquote(spec.Path.Value)
		name := path[strings.LastIndex(path, "/")+1:]
		if name == "v2" { // math/rand/v2 has the name rand
			name = filepath.Base(filepath.Dir(path))
		}
		if spec.Name != nil {
			name = spec.Name.Name
		}
		names[path] = name
	}
	return names
}

// sources returns all Go files of the module.
func sources(t *testing.T) []*sourceFile {
	t.Helper()
	files, err := parseSources()
	if err != nil {
		t.Fatal(err)
	}
	if len(files) < 20 {
		t.Fatalf("found only %d files", len(files))
	}
	return files
}

// wantPaths checks that the paths that a rule names exist. Otherwise the rule
// would pass after a move, without looking at anything. A path is a Go file, the
// folder of a package, or a folder with a slash at the end, which stands for all
// packages in and below it.
func wantPaths(t *testing.T, paths ...string) {
	t.Helper()
	for _, path := range paths {
		if !slices.ContainsFunc(sources(t), func(f *sourceFile) bool { return !f.test && f.matches(path) }) {
			t.Errorf("the rule names %s, which matches no package or file", path)
		}
	}
}

// matches reports whether a path, as in wantPaths, stands for the file.
func (f *sourceFile) matches(path string) bool {
	return f.path == path || f.dir == path || strings.HasSuffix(path, "/") && strings.HasPrefix(f.path, path)
}

// sourcesIn returns the files of one folder without its tests.
func sourcesIn(t *testing.T, dir string) (files []*sourceFile) {
	t.Helper()
	for _, f := range sources(t) {
		if f.dir == dir && !f.test {
			files = append(files, f)
		}
	}
	if len(files) < 10 {
		t.Fatalf("%s has only %d files", dir, len(files))
	}
	return files
}

// parseSources parses all Go files of the module. Only the first call does
// this; later calls return the same result.
var parseSources = sync.OnceValues(func() (files []*sourceFile, err error) {
	err = filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && path != root && excluded(path, d.Name()):
			return filepath.SkipDir
		case d.IsDir() || !strings.HasSuffix(path, ".go"):
			return nil
		}
		f, err := parse(path)
		files = append(files, f)
		return err
	})
	return files, err
})

// excluded reports whether a folder is excluded from all checks. These are
// hidden folders, test data, the comparisons with the reference, and nested
// modules other than dev.
func excluded(path, name string) bool {
	switch {
	case strings.HasPrefix(name, "."), strings.HasPrefix(name, "_"), name == "testdata":
		return true
	case path == filepath.Join(root, "dev", "compare"):
		return true
	case path == filepath.Join(root, "dev"):
		return false
	}
	_, err := os.Stat(filepath.Join(path, "go.mod"))
	return err == nil
}

// parse parses a Go file.
func parse(path string) (*sourceFile, error) {
	src, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	tree, err := parser.ParseFile(positions, path, src, parser.ParseComments)
	if rel, relErr := filepath.Rel(root, path); relErr == nil {
		path = filepath.ToSlash(rel)
	}
	return &sourceFile{
		path: path, dir: filepath.ToSlash(filepath.Dir(path)), test: strings.HasSuffix(path, "_test.go"), tree: tree,
	}, err
}
