package repocheck

import (
	"go/ast"
	"slices"
	"strings"
	"testing"
)

// TestNodesDrawFromTheirSeed checks that no choice of a node bypasses
// emulation.RandOf, so that the seed of a test repeats it.
func TestNodesDrawFromTheirSeed(t *testing.T) {
	exceptions := []string{
		"internal/core/sockets/bind.go", // real ports
	}
	wantPaths(t, append(exceptions, "cluster")...)
	// Choices have a range. The numbers without one are identities, which must
	// differ after a restart even if the seed is the same.
	choices := []string{"N", "IntN", "Int32N", "Int64N", "UintN", "Uint32N", "Uint64N", "Float32", "Float64", "ExpFloat64", "NormFloat64", "Perm", "Shuffle"}
	for _, f := range sources(t) {
		isOfNode := isCore(f.dir) || isClusterLayer(f.dir) || f.dir == "cluster"
		if f.test || !isOfNode || slices.Contains(exceptions, f.path) {
			continue
		}
		name := f.imports()["math/rand/v2"]
		for n := range ast.Preorder(f.tree) {
			if sel, ok := n.(*ast.SelectorExpr); ok && selectsFrom(sel, name) && slices.Contains(choices, sel.Sel.Name) {
				t.Errorf("%s uses the global random source: use the *rand.Rand of this part of the node", f.at(n))
			}
		}
	}
}

// TestNetworksHaveFixedSeeds checks that no test gets the fresh seed that is the
// default of memberlisttest.NewNetwork.
func TestNetworksHaveFixedSeeds(t *testing.T) {
	wantPaths(t, "examples/", "memberlisttest")
	for _, f := range sources(t) {
		isForUsers := strings.HasPrefix(f.dir, "examples/") || strings.HasSuffix(f.path, "example_test.go") ||
			strings.HasSuffix(f.path, "_page_test.go")
		if !f.test || isForUsers || f.dir == "memberlisttest" {
			continue
		}
		name := f.imports()[modulePath+"/memberlisttest"]
		for n := range ast.Preorder(f.tree) {
			call, ok := n.(*ast.CallExpr)
			if !ok || len(call.Args) != 1 {
				continue
			}
			if sel, ok := call.Fun.(*ast.SelectorExpr); ok && selectsFrom(sel, name) && sel.Sel.Name == "NewNetwork" {
				t.Errorf("%s creates a network with a fresh seed: use testbed.Network", f.at(n))
			}
		}
	}
}

// TestRapidHasFixedSeed checks that no package gets the fresh seed that is the
// default of rapid.
func TestRapidHasFixedSeed(t *testing.T) {
	seeded := make(map[string]bool) // by folder
	for _, f := range sources(t) {
		for n := range ast.Preorder(f.tree) {
			if sel, ok := n.(*ast.SelectorExpr); ok && sel.Sel.Name == "SeedRapid" {
				seeded[f.dir] = true
			}
		}
	}
	for _, f := range sources(t) {
		if f.imports()["pgregory.net/rapid"] != "" && !seeded[f.dir] {
			t.Errorf("%s uses rapid with a fresh seed: call longtest.SeedRapid in TestMain", f.path)
		}
	}
}

// selectsFrom reports whether sel is a name in the package that is imported as pkg.
func selectsFrom(sel *ast.SelectorExpr, pkg string) bool {
	x, ok := sel.X.(*ast.Ident)
	return ok && x.Name == pkg
}
