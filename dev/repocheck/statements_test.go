package repocheck

import (
	"go/ast"
	"testing"
)

// TestIfChangesNoField checks that the head of an if statement assigns only to
// variables. A reader takes it for a question, and overlooks a change of state.
func TestIfChangesNoField(t *testing.T) {
	for _, f := range sources(t) {
		for n := range ast.Preorder(f.tree) {
			if stmt, ok := n.(*ast.IfStmt); ok && changesField(stmt.Init) {
				t.Errorf("%s changes a field or an element in the head of an if: use a statement of its own", f.at(n))
			}
		}
	}
}

// changesField reports whether a statement assigns to anything but a variable.
func changesField(stmt ast.Stmt) bool {
	var targets []ast.Expr
	switch s := stmt.(type) {
	case *ast.AssignStmt:
		targets = s.Lhs
	case *ast.IncDecStmt:
		targets = []ast.Expr{s.X}
	}
	for _, target := range targets {
		if _, isVariable := target.(*ast.Ident); !isVariable {
			return true
		}
	}
	return false
}
