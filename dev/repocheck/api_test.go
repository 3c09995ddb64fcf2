package repocheck

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// apiHead precedes testdata/api.txt, so that it is a Go file. SecretKey has
// another type than in hashicorp/memberlist. That is compatible, because a
// []byte can be assigned to it.
const apiHead = `package memberlist

import (
	"io"
	"log"
	"net"
	"time"

	"github.com/hashicorp/go-metrics"
)

type SecretKey []byte

`

// TestReferenceAPI checks that the root package has all exported names of
// hashicorp/memberlist, which testdata/api.txt lists, with the same types.
// Additional names are allowed.
func TestReferenceAPI(t *testing.T) {
	raw, err := os.ReadFile(filepath.Join(root, "testdata/api.txt"))
	if err != nil {
		t.Fatal(err)
	}
	source, set := apiHead+strings.Replace(string(raw), "SecretKey	[]byte", "SecretKey	SecretKey", 1), token.NewFileSet()
	tree, err := parser.ParseFile(set, "api.txt", source, 0)
	if err != nil {
		t.Fatal(err)
	}
	_, imports := compiledPackages(t)
	want, err := (&types.Config{Importer: imports, IgnoreFuncBodies: true}).Check(modulePath, set, []*ast.File{tree}, nil)
	if err != nil {
		t.Fatal(err)
	}
	got, err := imports.Import(modulePath)
	if err != nil {
		t.Fatal(err)
	}
	checked := 0
	for _, name := range want.Scope().Names() {
		lines := slices.DeleteFunc(objectLines(want.Scope().Lookup(name)), func(line string) bool {
			return strings.Contains(line, ", comparable: ") // api.txt has no unexported fields
		})
		if line := firstMissing(objectLines(got.Scope().Lookup(name)), lines); line != "" {
			t.Errorf("missing, different or out of order: %s", line)
		}
		checked += len(lines)
	}
	if checked < 150 {
		t.Errorf("api.txt has only %d names", checked)
	}
}

// firstMissing returns the first element of sublist that is missing in list or
// out of order there. It returns "" if there is none. list may have additional
// elements.
func firstMissing(list, sublist []string) string {
	for _, f := range list {
		if len(sublist) > 0 && f == sublist[0] {
			sublist = sublist[1:]
		}
	}
	if len(sublist) == 0 {
		return ""
	}
	return sublist[0]
}
