package main

import (
	"bytes"
	"go/ast"
	"go/doc"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestGeneratedFileIsCurrent(t *testing.T) {
	want, err := generate("../../..") // the root package
	if err != nil {
		t.Fatal(err)
	}
	got, err := os.ReadFile("../../memberlist.go")
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(got, want) {
		t.Error("exported names of the root package, or their comments, have changed: run go generate in the folder dropin")
	}
}

// TestAllKindsOfDeclarations checks that the generated file contains each kind
// of exported declaration, and no unexported names.
func TestAllKindsOfDeclarations(t *testing.T) {
	source := `package any

import (
	"net"
	stamp "time"
)

// One and two.
const (
	One = iota // the first
	two
)

// Wrong is an error.
var Wrong, hidden error

var First, Second int

// Thing has a method.
type Thing struct{ hidden int }

func (t *Thing) Method() {}

// Do does it. Only the root package has this sentence.
//
// At length.
func Do(a, b net.IP, rest ...stamp.Time) (*Thing, error) { return nil, nil }

// Go returns nothing.
func Go() {}

type secret int

func quiet() {}
`
	want := []string{
		"import (\n\t\"net\"\n\tstamp \"time\"\n\n\troot \"github.com/memberlist/memberlist\"\n)\n",
		"// One and two.\nconst (\n\tOne = root.One // the first\n)\n",
		"// Wrong is an error.\nvar Wrong = root.Wrong\n",
		"var (\n\tFirst  = root.First\n\tSecond = root.Second\n)\n",
		"// Thing has a method.\ntype Thing = root.Thing\n",
		"// Do does it.\nfunc Do(a, b net.IP, rest ...stamp.Time) (*Thing, error) {\n\treturn root.Do(a, b, rest...)\n}\n",
		"// Go returns nothing.\nfunc Go() {\n\troot.Go()\n}\n",
	}
	got, err := generateFrom(t, source)
	if err != nil {
		t.Fatal(err)
	}
	for _, w := range want {
		if !strings.Contains(got, w) {
			t.Errorf("missing:\n%s", w)
		}
	}
	for _, name := range []string{"two", "hidden", "secret", "quiet", "Method"} {
		if strings.Contains(got, name+" ") || strings.Contains(got, name+"(") {
			t.Errorf("%s should not be there", name)
		}
	}
	if t.Failed() {
		t.Logf("got:\n%s", got)
	}
}

// go/doc shows a link that it cannot resolve with its brackets.
func TestLinksResolve(t *testing.T) {
	source, err := generateFrom(t, `package any

// Thing is no [Other], and has [Thing.Method] and [Other.Field].
type Thing struct{}

func (Thing) Method() {}

type Other struct{ Field int }
`)
	if err != nil {
		t.Fatal(err)
	}
	fset := token.NewFileSet()
	tree, err := parser.ParseFile(fset, "any.go", source, parser.ParseComments)
	if err != nil {
		t.Fatal(err)
	}
	pkg, err := doc.NewFromFiles(fset, []*ast.File{tree}, "any")
	if err != nil {
		t.Fatal(err)
	}
	if text := pkg.Text(pkg.Types[1].Doc); !bytes.Contains(text, []byte("Thing.Method")) || bytes.ContainsAny(text, "[]") {
		t.Errorf("the comment of Thing is shown as %q", text)
	}
}

// TestUnsupportedDeclarations checks that the generator returns an error for
// declarations that it does not support.
func TestUnsupportedDeclarations(t *testing.T) {
	for name, declaration := range map[string]string{
		"a type with type parameters":     "type Box[T any] struct{ t T }",
		"a function with type parameters": "func Do[T any](t T) {}",
		"a parameter without a name":      "func Do(int) {}",
		"a parameter named _":             "func Do(_ int) {}",
		"a file that is not Go":           "func Do(",
	} {
		t.Run(name, func(t *testing.T) {
			if got, err := generateFrom(t, "package any\n"+declaration); err == nil {
				t.Errorf("want an error, got\n%s", got)
			}
		})
	}
}

// generateFrom returns the file that is generated for a package with the given
// source.
func generateFrom(t *testing.T, source string) (string, error) {
	t.Helper()
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "any.go"), []byte(source), 0o644); err != nil {
		t.Fatal(err)
	}
	got, err := generate(dir)
	return string(got), err
}
