package repocheck

import (
	"go/ast"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func TestEachPingReasonNamesItsTest(t *testing.T) {
	reasons := 0
	for _, f := range sourcesIn(t, "internal/core/swim") {
		for _, c := range f.constantsOf("reason") {
			reasons++
			wantNamedTests(t, f.at(c)+": "+c.Names[0].Name, c.Doc.Text())
		}
	}
	if reasons == 0 {
		t.Error("package swim has no constants of the type reason")
	}
}

func TestEachPushPullCauseNamesItsTest(t *testing.T) { wantTestsInList(t, "statesync") }

func TestEachOutboxRuleNamesItsTest(t *testing.T) { wantTestsInList(t, "outbox") }

func TestEachDirectRuleNamesItsTest(t *testing.T) { wantTestsInList(t, "direct") }

// wantTestsInList checks each item of the lists in a package's comment.
func wantTestsInList(t *testing.T, pkg string) {
	f, err := parse(root + "/internal/core/" + pkg + "/doc.go")
	if err != nil {
		t.Fatal(err)
	}
	items := strings.Split(f.tree.Doc.Text(), "\n  - ")[1:]
	if len(items) == 0 {
		t.Errorf("%s has no list", f.path)
	}
	for _, item := range items {
		name, _, _ := strings.Cut(item, ":")
		wantNamedTests(t, f.path+": "+name, item)
	}
}

// constantsOf returns the constants of each block whose first one has that type.
func (f *sourceFile) constantsOf(typeName string) (constants []*ast.ValueSpec) {
	for _, decl := range f.tree.Decls {
		if block, ok := decl.(*ast.GenDecl); ok && len(block.Specs) > 0 && hasType(block.Specs[0], typeName) {
			for _, spec := range block.Specs {
				constants = append(constants, spec.(*ast.ValueSpec))
			}
		}
	}
	return constants
}

func hasType(spec ast.Spec, typeName string) bool {
	value, ok := spec.(*ast.ValueSpec)
	if !ok {
		return false
	}
	name, ok := value.Type.(*ast.Ident)
	return ok && name.Name == typeName
}

// qualifiedTest matches a test with its package, such as sim.TestCrash.
var qualifiedTest = regexp.MustCompile(`(\w+)\.(Test\w+)`)

// wantNamedTests checks that a mechanism's comment names tests, and that they exist.
func wantNamedTests(t *testing.T, mechanism, comment string) {
	t.Helper()
	tests := qualifiedTest.FindAllStringSubmatch(comment, -1)
	if len(tests) == 0 {
		t.Errorf("%s names no test: say what users would lose without it, and add (package.TestName)", mechanism)
	}
	for _, test := range tests {
		pkg, name := test[1], test[2]
		if !slices.ContainsFunc(sources(t), func(f *sourceFile) bool { return f.declaresTest(pkg, name) }) {
			t.Errorf("%s names %s.%s, which does not exist", mechanism, pkg, name)
		}
	}
}

func (f *sourceFile) declaresTest(pkg, name string) bool {
	if !f.test || strings.TrimSuffix(f.tree.Name.Name, "_test") != pkg {
		return false
	}
	return slices.ContainsFunc(f.tree.Decls, func(decl ast.Decl) bool {
		fn, ok := decl.(*ast.FuncDecl)
		return ok && fn.Name.Name == name
	})
}
