package repocheck

import (
	"flag"
	"fmt"
	"go/ast"
	"go/importer"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

var updateOffered = flag.Bool("update", false, "add new lines to testdata/offered.txt")

// TestNothingIsLost checks that this version offers everything that the last
// release has offered: exported names with their types, flags, HTTP routes,
// and names of metrics. testdata/offered.txt has a line for each. After an
// addition, run the test with -update. Remove a line only together with an upgrade
// step in the changelog.
func TestNothingIsLost(t *testing.T) {
	file := filepath.Join(root, "testdata/offered.txt")
	recorded, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	lines := slices.Collect(strings.Lines(string(recorded)))
	offered := append(exportedLines(t), sourceLines(sources(t))...)
	if *updateOffered {
		lines = append(lines, offered...)
		slices.Sort(lines)
		lines = slices.Compact(lines)
		if err := os.WriteFile(file, []byte(strings.Join(lines, "")), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if len(lines) < 500 {
		t.Errorf("%s has only %d lines", file, len(lines))
	}
	has := make(map[string]bool, len(offered))
	for _, line := range offered {
		has[line] = true
	}
	for _, line := range lines {
		if !has[line] {
			t.Errorf("lost or changed: %s", line)
		}
	}
}

// exportedLines returns a line for each exported name of the packages that
// other modules can import.
func exportedLines(t *testing.T) (lines []string) {
	t.Helper()
	public, imports := compiledPackages(t)
	for _, path := range public {
		pkg, err := imports.Import(path)
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range pkg.Scope().Names() {
			for _, line := range objectLines(pkg.Scope().Lookup(name)) {
				lines = append(lines, strings.TrimPrefix(path, filepath.Dir(modulePath)+"/")+": "+line+"\n")
			}
		}
	}
	return lines
}

// compiledPackages returns the import paths of the packages that other modules
// can import. The importer also imports all packages that they use.
func compiledPackages(t *testing.T) (public []string, imports types.Importer) {
	t.Helper()
	for _, f := range sources(t) {
		path := strings.TrimSuffix(modulePath+"/"+f.dir, "/.")
		if !f.test && f.tree.Name.Name != "main" && !strings.HasPrefix(f.dir, "internal/") && !strings.HasPrefix(f.dir, "dev/") && !slices.Contains(public, path) {
			public = append(public, path)
		}
	}
	return public, importerOf(t, public)
}

// importerOf returns an importer of some packages and all that they use.
func importerOf(t *testing.T, paths []string) types.Importer {
	t.Helper()
	cmd := exec.Command("go", append([]string{"list", "-export", "-deps", "-f", "{{.ImportPath}} {{.Export}}"}, paths...)...)
	cmd.Dir, cmd.Stderr = root, os.Stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatal("go list: ", err)
	}
	exportFiles := make(map[string]string) // written by the compiler, by import path
	for line := range strings.Lines(string(out)) {
		path, file, _ := strings.Cut(strings.TrimSpace(line), " ")
		exportFiles[path] = file
	}
	return importer.ForCompiler(token.NewFileSet(), "gc", func(path string) (io.ReadCloser, error) {
		return os.Open(exportFiles[path])
	})
}

// objectLines describes an object with its exported fields and methods. It
// returns nil if the object is not exported.
func objectLines(o types.Object) (lines []string) {
	if o == nil || !o.Exported() {
		return nil
	}
	text := func(t types.Type) string { return typeText(t, o.Pkg()) }
	add := func(format string, args ...any) { lines = append(lines, fmt.Sprintf(format, args...)) }
	switch o := o.(type) {
	case *types.Const:
		add("const %s %s = %s", o.Name(), text(o.Type()), o.Val().ExactString())
		return lines
	case *types.Var:
		add("var %s %s", o.Name(), text(o.Type()))
		return lines
	case *types.Func:
		add("func %s%s", o.Name(), text(o.Type()))
		return lines
	}
	switch u := o.Type().Underlying().(type) {
	case *types.Struct:
		add("type %s struct, comparable: %v", o.Name(), types.Comparable(o.Type()))
		for f := range u.Fields() {
			if f.Exported() {
				add("field %s.%s %s", o.Name(), f.Name(), text(f.Type()))
			}
		}
	case *types.Interface: // all methods in one line, because an additional one breaks implementations
		var methods []string
		for m := range u.Methods() {
			methods = append(methods, m.Name()+text(m.Type()))
		}
		add("type %s interface { %s }", o.Name(), strings.Join(methods, "; "))
		return lines
	default:
		add("type %s %s", o.Name(), text(u))
	}
	for m := range types.NewMethodSet(types.NewPointer(o.Type())).Methods() {
		if m.Obj().Exported() {
			add("method %s.%s%s", o.Name(), m.Obj().Name(), text(m.Type()))
		}
	}
	return lines
}

// typeText returns a type without the names of parameters, which callers do not
// depend on.
func typeText(t types.Type, in *types.Package) string {
	qualifier := types.RelativeTo(in)
	s, isFunc := t.(*types.Signature)
	if !isFunc {
		return types.TypeString(t, qualifier)
	}
	unnamed := func(list *types.Tuple) *types.Tuple {
		var vars []*types.Var
		for v := range list.Variables() {
			vars = append(vars, types.NewParam(token.NoPos, nil, "", v.Type()))
		}
		return types.NewTuple(vars...)
	}
	bare := types.NewSignatureType(nil, nil, nil, unnamed(s.Params()), unnamed(s.Results()), s.Variadic())
	return strings.TrimPrefix(types.TypeString(bare, qualifier), "func")
}

var (
	flagFunc    = regexp.MustCompile(`(?i)^(bool|duration|float|float64|int|int64|uint|uint64|number|string|text|boolean)?(var|func)?$`)
	flagName    = regexp.MustCompile(`^[a-z][a-z0-9-]*$`)
	prometheus  = regexp.MustCompile(`^memberlist_[a-z_]+$`)
	routeMethod = []string{"Handle", "HandleFunc"}
)

// sourceLines returns a line for each flag of a command or example, each HTTP
// route, and each name of a metric.
func sourceLines(files []*sourceFile) (lines []string) {
	for _, f := range files {
		if f.test || strings.HasPrefix(f.dir, "dev/") || strings.HasPrefix(f.dir, "internal/") && f.dir != "internal/util/telemetry" {
			continue
		}
		program := f.tree.Name.Name == "main"
		ast.Inspect(f.tree, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.CallExpr:
				method, isMethod := n.Fun.(*ast.SelectorExpr)
				name := firstString(n.Args)
				if !isMethod || name == "" {
					return true
				}
				if program && flagFunc.MatchString(method.Sel.Name) && flagName.MatchString(name) && len(n.Args) > 2 {
					lines = append(lines, fmt.Sprintf("%s: flag -%s\n", f.dir, name))
				}
				if slices.Contains(routeMethod, method.Sel.Name) && strings.Contains(name, "/") {
					lines = append(lines, fmt.Sprintf("%s: route %s\n", f.dir, name))
				}
			case *ast.CaseClause: // in handler.ServeHTTP
				if name := firstString(n.List); f.path == "status/status.go" && flagName.MatchString(name) {
					lines = append(lines, "status: route /"+name+"\n")
				}
			case *ast.CompositeLit:
				if words := stringsOf(n.Elts); len(words) > 1 && words[0] == "memberlist" {
					lines = append(lines, "metric "+strings.Join(words, ".")+"\n")
				}
			case *ast.BasicLit:
				if name, err := strconv.Unquote(n.Value); err == nil && prometheus.MatchString(name) {
					lines = append(lines, "metric "+name+"\n")
				}
			}
			return true
		})
	}
	return lines
}

// firstString returns the first string literal of a list, or "".
func firstString(list []ast.Expr) string {
	if words := stringsOf(list); len(words) > 0 {
		return words[0]
	}
	return ""
}

// stringsOf returns the string literals of a list.
func stringsOf(list []ast.Expr) (words []string) {
	for _, e := range list {
		if lit, ok := e.(*ast.BasicLit); ok && lit.Kind == token.STRING {
			word, _ := strconv.Unquote(lit.Value) // the parser has checked it
			words = append(words, word)
		}
	}
	return words
}
