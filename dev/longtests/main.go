// Command longtests finds the tests that do more in a long run than in a short one. So
// the step long of .ci/run need not repeat the others. Its arguments are import paths of
// the root module:
//
//	go run -C dev ./longtests $(go list ./...)
//
// It prints a pattern for go test -run, and then the packages that have such a test.
//
// A test counts if it refers to the length of the run, itself or through other
// declarations. Names are matched without their types, which can only add tests.
package main

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"log"
	"maps"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

const modulePath = "github.com/memberlist/memberlist"

var (
	// length matches the names and strings by which code asks for the length of the run.
	length = regexp.MustCompile(`^longtest\.(Enabled|Env|Pick|Require|RequireProgram|Runs)$|MEMBERLIST_LONG_TESTS`)
	// test matches the functions that go test -run selects, and TestMain.
	test = regexp.MustCompile(`^(Test|Fuzz|Example)`)
)

func main() {
	log.SetFlags(0)
	var all, packages []string
	for _, p := range os.Args[1:] {
		tests, err := longTests("..", p)
		if err != nil {
			log.Fatal("longtests: ", err)
		}
		if len(tests) > 0 {
			all, packages = append(all, tests...), append(packages, p)
		}
	}
	slices.Sort(all)
	fmt.Printf("^(%s)$\n%s\n", strings.Join(slices.Compact(all), "|"), strings.Join(packages, "\n"))
}

// longTests returns the sorted tests of a package that depend on the length of the run.
// root is the module's directory.
func longTests(root, importPath string) ([]string, error) {
	refs, err := referencesOf(root, importPath, true)
	if err != nil {
		return nil, err
	}
	long := refs.dependents()
	concernsAll := long["TestMain"] || long["init"]
	return slices.DeleteFunc(slices.Sorted(maps.Keys(refs)), func(name string) bool {
		return !test.MatchString(name) || name == "TestMain" || !long[name] && !concernsAll
	}), nil
}

// references has the names and strings in each declaration of a package. A declaration
// of another package of the module has the name PACKAGE.NAME, and is present only if it
// depends on the length of the run.
type references map[string][]string

// dependents returns the declarations that lead to a match of length.
func (r references) dependents() map[string]bool {
	long := make(map[string]bool)
	isLong := func(name string) bool { return long[name] || length.MatchString(name) }
	for hasGrown := true; hasGrown; {
		hasGrown = false
		for name, refs := range r {
			if !long[name] && slices.ContainsFunc(refs, isLong) {
				long[name], hasGrown = true, true
			}
		}
	}
	return long
}

// referencesOf reads a package, and the helpers of tests that it imports.
func referencesOf(root, importPath string, withTests bool) (references, error) {
	names, _ := filepath.Glob(filepath.Join(root, strings.TrimPrefix(importPath, modulePath), "*.go"))
	if len(names) == 0 {
		return nil, fmt.Errorf("%s is no package of %s", importPath, modulePath)
	}
	r, helpers := make(references), make(map[string]bool)
	for _, name := range names {
		if !withTests && strings.HasSuffix(name, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		r.addFile(file)
		for _, spec := range file.Imports {
			if p := strings.Trim(spec.Path.Value, `"`); isHelper(p) && p != importPath {
				helpers[p] = true
			}
		}
	}
	return r, r.addHelpers(root, helpers)
}

// isHelper reports whether a package may ask package longtest on behalf of a test.
func isHelper(importPath string) bool {
	return strings.HasPrefix(importPath, modulePath+"/internal/test") && path.Base(importPath) != "longtest"
}

// addHelpers adds those declarations of some packages that depend on the length.
func (r references) addHelpers(root string, helpers map[string]bool) error {
	for p := range helpers {
		theirs, err := referencesOf(root, p, false)
		if err != nil {
			return err
		}
		for name := range theirs.dependents() {
			r[path.Base(p)+"."+name] = []string{"longtest.Enabled"}
		}
	}
	return nil
}

func (r references) addFile(file *ast.File) {
	for _, decl := range file.Decls {
		switch decl := decl.(type) {
		case *ast.FuncDecl:
			r.add(decl.Name, decl)
		case *ast.GenDecl:
			for _, spec := range decl.Specs {
				if value, ok := spec.(*ast.ValueSpec); ok {
					for _, name := range value.Names {
						r.add(name, value)
					}
				}
			}
		}
	}
}

func (r references) add(declared *ast.Ident, decl ast.Node) {
	refs := r[declared.Name]
	for node := range ast.Preorder(decl) {
		switch node := node.(type) {
		case *ast.Ident:
			refs = append(refs, node.Name)
		case *ast.BasicLit:
			refs = append(refs, node.Value)
		case *ast.SelectorExpr:
			if pkg, ok := node.X.(*ast.Ident); ok {
				refs = append(refs, pkg.Name+"."+node.Sel.Name)
			}
		}
	}
	r[declared.Name] = refs
}
