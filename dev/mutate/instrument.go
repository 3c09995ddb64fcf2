package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// mutant is a condition that can be disabled.
type mutant struct {
	id       int    // the index in stateEnv's file
	owner    string // the import path
	position string // package/file.go:line
	text     string
	runs     int // how many tests have reached it
	caught   bool
}

func (m *mutant) alive() bool { return !m.caught }

// stateEnv names a file with a byte for each mutant, through which the command
// and a test binary communicate.
const stateEnv = "MUTATE_STATE"

// The values of these bytes. The default is 0.
const (
	disabled = 1 // set by the command
	reached  = 2 // set by the test binary: disabling would have changed the value
)

// hook is the source of a file that is added to each instrumented package. It
// does not allocate while a test runs, because tests count allocations.
const hook = `package %[1]s

import (
	"os"
	"runtime"
	"runtime/debug"
	"sync/atomic"
)

var (
	mutateFile, _  = os.OpenFile(os.Getenv(%[2]q), os.O_WRONLY, 0)
	mutateState, _ = os.ReadFile(os.Getenv(%[2]q))
	mutateCounts   [%[3]d]atomic.Uint32
	mutateMark     = []byte{%[4]d}
	_              = debug.SetMaxStack(64 << 20)
)

func mutate(id int, disabledAs, value bool) bool {
	if value == disabledAs || mutateEnabled(id) {
		return value
	}
	return disabledAs
}

func mutateEnabled(id int) bool {
	if id >= len(mutateState) || mutateState[id] != %[5]d {
		if mutateCounts[id].Load() == 0 && mutateCounts[id].Add(1) == 1 {
			mutateFile.WriteAt(mutateMark, int64(id))
		}
		return true
	}
	if mutateCounts[id].Add(1)%%(1<<16) == 0 { // perhaps an endless loop
		var m runtime.MemStats
		if runtime.ReadMemStats(&m); m.HeapAlloc > 1<<30 {
			os.Exit(1)
		}
	}
	return false
}
`

// overlayFile is the argument of go test -overlay, in the working directory.
const overlayFile = "overlay.json"

// instrument writes an overlay to dir in which each condition of the packages
// passes through the hook. A disabled condition is still evaluated, so its
// side effects cannot fail a test.
func instrument(packages []goPackage, dir string) ([]*mutant, error) {
	var mutants []*mutant
	sources := make(map[string]string)
	for _, p := range packages {
		for _, name := range p.GoFiles {
			source, found, err := instrumentFile(p, name, len(mutants))
			if err != nil {
				return nil, err
			}
			sources[filepath.Join(p.Dir, name)] = source
			mutants = append(mutants, found...)
		}
		sources[filepath.Join(p.Dir, "mutate_hook.go")] = fmt.Sprintf(hook, p.Name, stateEnv, len(mutants), reached, disabled)
	}
	return mutants, writeOverlay(sources, dir)
}

// instrumentFile returns the instrumented source of a file, and its mutants.
func instrumentFile(p goPackage, name string, firstID int) (string, []*mutant, error) {
	source, err := os.ReadFile(filepath.Join(p.Dir, name))
	if err != nil {
		return "", nil, err
	}
	files := token.NewFileSet()
	tree, err := parser.ParseFile(files, name, source, parser.SkipObjectResolution)
	if err != nil {
		return "", nil, err
	}
	var mutants []*mutant
	insertions := make(map[int]string) // by offset
	for i, c := range conditions(tree) {
		from, to := files.Position(c.Pos()), files.Position(c.End())
		insertions[from.Offset] += fmt.Sprintf(" mutate(%d, %t, ", firstID+i, c.disabledAs)
		insertions[to.Offset] += ")"
		mutants = append(mutants, &mutant{
			id:       firstID + i,
			owner:    p.ImportPath,
			position: fmt.Sprintf("%s/%s:%d", p.Name, name, from.Line),
			text:     fmt.Sprintf("%s => %t", strings.Join(strings.Fields(string(source[from.Offset:to.Offset])), " "), c.disabledAs),
		})
	}
	var result strings.Builder
	for offset, b := range source {
		result.WriteString(insertions[offset])
		result.WriteByte(b)
	}
	return result.String(), mutants, nil
}

// condition is an expression, and its value while it is disabled.
type condition struct {
	ast.Expr
	disabledAs bool
}

// conditions returns the conditions of a file in the order of the source. An
// expression precedes its operands.
func conditions(file *ast.File) (found []condition) {
	for n := range ast.Preorder(file) {
		switch n := n.(type) {
		case *ast.IfStmt:
			found = append(found, condition{n.Cond, false})
		case *ast.SwitchStmt:
			found = append(found, cases(n)...)
		case *ast.BinaryExpr:
			found = append(found, operands(n)...)
		}
	}
	slices.SortStableFunc(found, func(a, b condition) int { return cmp.Compare(a.Pos(), b.Pos()) })
	return found
}

// cases returns the cases of a switch statement without a tag.
func cases(s *ast.SwitchStmt) (found []condition) {
	if s.Tag != nil {
		return nil
	}
	for _, clause := range s.Body.List {
		for _, e := range clause.(*ast.CaseClause).List {
			found = append(found, condition{e, false})
		}
	}
	return found
}

// operands returns the operands of && or ||. In a && b && c, these are a, b and
// c, but not a && b.
func operands(e *ast.BinaryExpr) (found []condition) {
	if e.Op != token.LAND && e.Op != token.LOR {
		return nil
	}
	for _, operand := range []ast.Expr{e.X, e.Y} {
		if inner, ok := operand.(*ast.BinaryExpr); !ok || inner.Op != e.Op {
			found = append(found, condition{operand, e.Op == token.LAND})
		}
	}
	return found
}

func writeOverlay(sources map[string]string, dir string) error {
	replace := make(map[string]string)
	for path, source := range sources {
		replace[path] = filepath.Join(dir, fmt.Sprintf("%d.go", len(replace)))
		if err := os.WriteFile(replace[path], []byte(source), 0o600); err != nil {
			return err
		}
	}
	overlay, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, overlayFile), overlay, 0o600)
}
