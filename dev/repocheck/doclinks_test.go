package repocheck

import (
	"go/ast"
	"go/doc"
	"go/doc/comment"
	"regexp"
	"strings"
	"testing"
)

// The comments of the root package are read on pkg.go.dev. That shows a link to a
// missing name as text in brackets, and has no internal files.
func TestPublicCommentsSuitPkgGoDev(t *testing.T) {
	var trees []*ast.File
	for _, f := range sources(t) {
		if f.dir == "." && !f.test {
			trees = append(trees, f.tree)
		}
	}
	pkg, err := doc.NewFromFiles(positions, trees, modulePath, doc.PreserveAST|doc.AllDecls)
	if err != nil {
		t.Fatal(err)
	}
	broken := regexp.MustCompile(`\[\*?[A-Z][a-z][\w.]*\]|\binternal/\S+|\w+\.go\b`)
	printer := comment.Printer{TextWidth: -1} // omits the brackets of valid links
	texts := publicComments(pkg)
	for _, text := range texts {
		for _, match := range broken.FindAll(printer.Text(pkg.Parser().Parse(text)), -1) {
			begin, _, _ := strings.Cut(text, "\n")
			t.Errorf("%s leads nowhere, in the comment %q", match, begin)
		}
	}
	if len(texts) < 200 {
		t.Errorf("found only %d comments", len(texts))
	}
}

// publicComments returns the comments of a package, of its exported types and
// functions, and of their fields and methods.
func publicComments(pkg *doc.Package) []string {
	texts := []string{pkg.Doc}
	addFuncs := func(funcs []*doc.Func) {
		for _, f := range funcs {
			if ast.IsExported(f.Name) {
				texts = append(texts, f.Doc)
			}
		}
	}
	addFuncs(pkg.Funcs)
	for _, typ := range pkg.Types {
		if !ast.IsExported(typ.Name) {
			continue
		}
		texts = append(texts, typ.Doc)
		addFuncs(typ.Funcs)
		addFuncs(typ.Methods)
		for n := range ast.Preorder(typ.Decl) {
			if f, ok := n.(*ast.Field); ok && len(f.Names) > 0 && f.Names[0].IsExported() {
				texts = append(texts, f.Doc.Text(), f.Comment.Text())
			}
		}
	}
	return texts
}
