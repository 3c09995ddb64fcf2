package repocheck

import (
	"go/ast"
	"testing"
)

// TestSimulatorIsDeterministic checks that package sim uses no real clock, no
// global random source and no goroutines. A run must depend only on its seed.
func TestSimulatorIsDeterministic(t *testing.T) {
	allowed := map[string]bool{
		"time.Duration": true, "time.Time": true, "time.Date": true, "time.Unix": true, "time.UTC": true, "time.January": true, "time.Microsecond": true,
		"time.Millisecond": true, "time.Second": true, "time.Minute": true, "time.Hour": true,
		"rand.Rand": true, "rand.New": true, "rand.NewPCG": true,
	}
	for _, f := range sourcesIn(t, "internal/testutil/sim") {
		for path := range f.imports() {
			switch path {
			case "sync", "sync/atomic", "os", "runtime", "net", "maps":
				t.Errorf("%s imports %s: the simulation has one goroutine and depends only on its seed", f.path, path)
			}
		}
		ast.Inspect(f.tree, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.GoStmt, *ast.SelectStmt, *ast.SendStmt:
				t.Errorf("%s: a goroutine, or communication with one", f.at(n))
			case *ast.SelectorExpr:
				if pkg, ok := n.X.(*ast.Ident); ok && (pkg.Name == "time" || pkg.Name == "rand") && !allowed[pkg.Name+"."+n.Sel.Name] {
					t.Errorf("%s: %s.%s: the simulation has its own time and random source", f.at(n), pkg.Name, n.Sel.Name)
				}
			}
			return true
		})
	}
}
