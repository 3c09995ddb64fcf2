package repocheck

import (
	"go/ast"
	"slices"
	"testing"
)

// TestMonotonicClock checks that deadlines stay correct when the clock of the
// host is set. For this, a deadline needs the reading of the monotonic clock
// that time.Now includes. Some functions and methods of package time return
// times without this reading. Packages that compute deadlines must not call
// them.
func TestMonotonicClock(t *testing.T) {
	notMonotonic := []string{ // functions and methods whose result has no monotonic reading
		"Round", "Truncate", "UTC", "Local", "In", "AddDate", "Unix", "UnixMilli", "UnixMicro", "UnixNano",
		"Date", "Parse", "ParseInLocation", "MarshalBinary", "UnmarshalBinary",
	}
	packages := []string{".", "internal/core/advertise", "internal/core/broadcast", "internal/core/bulk", "internal/core/packet", "internal/core/stream", "internal/core/engine", "internal/core/sockets", "internal/core/swim", "internal/core/gossip", "internal/core/wire", "internal/core/memnet"}
	callUnix := []string{
		"internal/core/stream/server.go",    // for a deadline in the past
		"internal/core/swim/incarnation.go", // for a number that outlasts the process
	}
	wantPaths(t, append(packages, callUnix...)...)
	for _, f := range sources(t) {
		if f.test || !slices.Contains(packages, f.dir) {
			continue
		}
		timeName, importsTime := f.imports()["time"]
		if !importsTime {
			continue
		}
		ast.Inspect(f.tree, func(n ast.Node) bool {
			call, ok := n.(*ast.CallExpr)
			if !ok {
				return true
			}
			sel, ok := call.Fun.(*ast.SelectorExpr)
			if !ok || !slices.Contains(notMonotonic, sel.Sel.Name) || slices.Contains(callUnix, f.path) && sel.Sel.Name == "Unix" {
				return true
			}
			if pkg, ok := sel.X.(*ast.Ident); ok && pkg.Name != timeName && f.imported(pkg.Name) {
				return true // a function of another package
			}
			t.Errorf("%s calls %s, which removes the reading of the monotonic clock", f.at(n), sel.Sel.Name)
			return true
		})
	}
}

// imported reports whether the file has an import with this name.
func (f *sourceFile) imported(name string) bool {
	for _, n := range f.imports() {
		if n == name {
			return true
		}
	}
	return false
}
