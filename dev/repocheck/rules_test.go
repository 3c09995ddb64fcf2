package repocheck

import (
	"go/ast"
	"go/types"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// pure are the packages whose behavior must depend only on their inputs.
// Otherwise, the simulator could not repeat a run exactly.
var pure = []string{
	"internal/cluster/entries",
	"internal/cluster/eviction",
	"internal/cluster/field",
	"internal/cluster/format",
	"internal/cluster/handover",
	"internal/cluster/kv",
	"internal/cluster/majority",
	"internal/cluster/owners",
	"internal/cluster/peers",
	"internal/cluster/repair",
	"internal/cluster/replica",
	"internal/cluster/shards",
	"internal/cluster/spread",
	"internal/cluster/succession",
	"internal/core/direct",
	"internal/core/gossip",
	"internal/core/outbox",
	"internal/core/readiness",
	"internal/core/swim",
	"internal/core/vivaldi",
	"internal/core/wire",
	"internal/core/zone",
	"internal/util/hashing",
	"internal/util/recent",
	"internal/util/tokens",
}

// TestPureImports checks that the packages in pure import no banned packages.
func TestPureImports(t *testing.T) {
	wantPaths(t, pure...)
	banned := map[string]string{
		"net":         "it does no I/O; use net/netip for addresses",
		"sync":        "its caller has the lock",
		"log":         "it returns events, and its caller logs them",
		"os":          "everything it uses is passed in",
		"context":     "it never waits",
		"crypto/rand": "random numbers come from a source that is passed in, for reproducible runs",
		"math/rand":   "use a *rand.Rand of math/rand/v2 that is passed in",
	}
	exceptions := []string{"net/netip", "math/rand/v2"}
	for _, f := range sources(t) {
		if f.test || !slices.Contains(pure, f.dir) {
			continue
		}
		for path := range f.imports() {
			for prefix, reason := range banned {
				if (path == prefix || strings.HasPrefix(path, prefix+"/")) && !slices.Contains(exceptions, path) {
					t.Errorf("%s imports %q: %s", f.path, path, reason)
				}
			}
		}
	}
}

// TestPureClockAndRandom checks that the packages in pure do not read the clock
// and do not use the global random source.
func TestPureClockAndRandom(t *testing.T) {
	wantPaths(t, pure...)
	clock := []string{"Now", "Since", "Until", "After", "AfterFunc", "NewTimer", "NewTicker", "Tick", "Sleep"}
	allowedRand := []string{"Rand", "New", "PCG", "NewPCG", "ChaCha8", "NewChaCha8", "Source"} // they do not use the global source
	for _, f := range sources(t) {
		if f.test || !slices.Contains(pure, f.dir) {
			continue
		}
		names := f.imports()
		ast.Inspect(f.tree, func(n ast.Node) bool {
			sel, ok := n.(*ast.SelectorExpr)
			if !ok {
				return true
			}
			pkg, ok := sel.X.(*ast.Ident)
			switch {
			case !ok:
			case pkg.Name == names["time"] && slices.Contains(clock, sel.Sel.Name):
				t.Errorf("%s reads the clock (time.%s): pass the time as an argument", f.at(n), sel.Sel.Name)
			case pkg.Name == names["math/rand/v2"] && !slices.Contains(allowedRand, sel.Sel.Name):
				t.Errorf("%s uses the global random source (rand.%s)", f.at(n), sel.Sel.Name)
			}
			return true
		})
	}
}

// allowedImports has the allowed imports between packages in the folder
// internal. A package without an entry may not import any of them. Packages
// outside of this folder may import all of them except the tools for tests.
var allowedImports = map[string][]string{
	"core/engine":      {"util/logging", "core/swim", "util/task", "core/wire"},
	"core/advertise":   {"util/address", "core/engine", "core/sockets", "core/swim"},
	"core/bulk":        {"util/hashing", "util/recent", "core/swim", "util/task"},
	"core/broadcast":   {"core/direct", "core/engine", "core/gossip", "util/hashing", "util/logging", "util/recent", "core/swim", "util/task", "util/telemetry", "util/tokens"},
	"core/packet":      {"core/engine", "core/gossip", "util/logging", "core/swim", "util/task", "util/telemetry", "core/wire"},
	"core/stream":      {"util/address", "core/diagnose", "core/engine", "util/errno", "util/logging", "core/sockets", "core/swim", "util/task", "util/telemetry", "core/wire"},
	"core/statesync":   {"util/address", "core/diagnose", "core/engine", "util/logging", "core/readiness", "core/stream", "core/swim", "util/task", "util/telemetry", "core/wire"},
	"core/extension":   {"core/diagnose", "core/gossip", "core/join", "core/swim", "util/telemetry", "core/wire"},
	"core/inspect":     {"core/bulk", "core/engine", "core/join", "core/packet", "core/statesync", "core/stream", "core/tap", "util/telemetry"},
	"core/diagnose":    {"util/address", "util/logging", "core/swim", "util/telemetry", "util/text", "core/wire"},
	"core/swim":        {"util/address", "core/gossip", "util/hashing", "core/vivaldi", "core/wire", "core/zone"},
	"core/sockets":     {"util/address", "util/errno", "util/logging", "util/telemetry"},
	"cluster/link":     {"cluster/field", "core/extension", "core/swim", "util/task", "core/wire"},
	"cluster/rpc":      {"util/logging", "cluster/field", "cluster/link", "core/wire"},
	"cluster/format":   {"cluster/entries", "cluster/field", "core/wire"},
	"cluster/spread":   {"util/recent", "util/tokens", "cluster/entries", "cluster/format"},
	"cluster/repair":   {"cluster/entries", "cluster/format"},
	"cluster/peers":    {"cluster/format"},
	"cluster/handover": {"util/hashing", "cluster/entries", "cluster/format", "cluster/majority", "cluster/peers", "cluster/repair"},
	"cluster/eviction": {"cluster/entries", "cluster/format"},
	"cluster/replica":  {"core/gossip", "util/hashing", "cluster/entries", "cluster/eviction", "cluster/format", "cluster/handover", "cluster/majority", "cluster/peers", "cluster/repair", "cluster/spread"},
	"cluster/shards":   {"util/hashing", "cluster/field", "cluster/majority", "cluster/owners"},
	"cluster/runner":   {"core/diagnose", "util/logging", "cluster/field", "cluster/majority", "cluster/owners", "cluster/rpc", "cluster/shards", "util/task", "util/text", "core/wire"},
	"core/join":        {"util/address", "util/errno", "core/readiness", "util/task", "util/text"},
	"core/direct":      {"util/hashing", "util/tokens"},
	"core/outbox":      {"core/swim", "util/tokens", "core/wire"},
	"core/zone":        {"util/hashing"},
	"cluster/admin":    {"cluster/kv", "cluster/majority"},
	"cluster/kv":       {"cluster/field"},
	"cluster/codec":    {"util/text"},
	"cluster/entries":  {"util/hashing"},
	"cluster/owners":   {"util/hashing"},
	"util/certs":       {"util/text"},
	"core/memnet":      {"util/hashing", "util/text"},

	"cluster/succession": {"cluster/majority"},
}

// isTestTool reports whether a folder below internal has a package that only
// tests and commands may import. Such a package may import the root package.
func isTestTool(dir string) bool {
	return strings.HasPrefix(dir, "test/") || strings.HasPrefix(dir, "testutil/")
}

// isClusterLayer reports whether a folder has a part of package cluster.
func isClusterLayer(dir string) bool { return strings.HasPrefix(dir, "internal/cluster/") }

// isCore reports whether a folder has a package that programs without package
// cluster depend on.
func isCore(dir string) bool {
	if below, ok := strings.CutPrefix(dir, "internal/"); ok {
		return !isClusterLayer(dir) && !isTestTool(below)
	}
	return slices.Contains([]string{".", "discover", "tcptransport"}, dir)
}

// TestImports checks the rules for imports between the packages of this module.
func TestImports(t *testing.T) {
	wantPaths(t, "internal/test/", "internal/testutil/", "internal/cluster/", "discover", "tcptransport")
	wantPaths(t, "armonmetrics", "internal/core/memnet", "mock_transport.go", "internal/cluster/protocol")
	for from, allowed := range allowedImports {
		for _, dir := range append(allowed, from) {
			wantPaths(t, "internal/"+dir)
		}
	}
	for _, f := range sources(t) {
		if f.test || f.tree.Name.Name == "main" {
			continue
		}
		from, fromInternal := strings.CutPrefix(f.dir, "internal/")
		fromTool := fromInternal && isTestTool(from)
		for path := range f.imports() {
			to, toInternal := strings.CutPrefix(path, modulePath+"/internal/")
			switch {
			case path == modulePath && fromInternal && !fromTool:
				t.Errorf("%s imports the root package", f.path)
			case path == modulePath+"/armonmetrics":
				t.Errorf("%s imports armonmetrics, which only programs should do", f.path)
			case !toInternal: // allowed
			case isTestTool(to) && !fromTool:
				t.Errorf("%s imports %s, which is for tests", f.path, to)
			case isClusterLayer("internal/"+to) && isCore(f.dir):
				t.Errorf("%s imports %s: the core does not know package cluster", f.path, to)
			case to == "core/memnet" && isCore(f.dir) && f.path != "mock_transport.go":
				t.Errorf("%s imports the in-memory network, which is for the transports of tests", f.path)
			case to == "cluster/protocol": // only constants, for the whole layer
			case fromInternal && !fromTool && !slices.Contains(allowedImports[from], to):
				t.Errorf("%s imports %s: if that is intended, extend the table", f.path, to)
			}
		}
	}
}

// TestAddressesHaveOneForm checks that only package address converts between
// the two forms of an IPv4 address. A conversion elsewhere hides an address that
// has entered without passing that package.
func TestAddressesHaveOneForm(t *testing.T) {
	const converter = "internal/util/address"
	wantPaths(t, converter)
	for _, f := range sources(t) {
		if f.test || f.dir == converter {
			continue
		}
		ast.Inspect(f.tree, func(n ast.Node) bool {
			if sel, ok := n.(*ast.SelectorExpr); ok && sel.Sel.Name == "Unmap" {
				t.Errorf("%s calls Unmap: use package address where the address enters", f.at(n))
			}
			return true
		})
	}
}

// On Windows, errors.Is finds none of these constants in the error of a socket.
func TestSocketErrorsAreComparedOnAllSystems(t *testing.T) {
	socketError := regexp.MustCompile(`^syscall\.E(CONN|ADDR|NET|HOST|MSGSIZE|PIPE)`)
	for _, f := range sources(t) {
		if f.test {
			continue // the in-memory network returns the same errors on all systems
		}
		ast.Inspect(f.tree, func(n ast.Node) bool {
			call, ok := n.(*ast.CallExpr)
			if ok && types.ExprString(call.Fun) == "errors.Is" && socketError.MatchString(types.ExprString(call.Args[1])) {
				t.Errorf("%s compares with %s: use errno.Is", f.at(n), types.ExprString(call.Args[1]))
			}
			return true
		})
	}
}

// TestDependencies checks that packages of other modules are imported only in
// the listed files. Tests may import all of them except hashicorp/memberlist.
func TestDependencies(t *testing.T) {
	allowed := map[string]struct {
		files  []string // files, and folders with a slash at the end
		reason string
	}{
		"github.com/hashicorp/go-metrics":          {[]string{"internal/util/telemetry/", "internal/testutil/nodetest/", "config.go", "net_transport.go", "armonmetrics/"}, "few places depend on it, so that it can be replaced"},
		"github.com/armon/go-metrics":              {[]string{"armonmetrics/"}, "only the bridge needs it"},
		"github.com/hashicorp/go-msgpack/v2/codec": {[]string{"internal/core/wire/"}, "package wire encodes messages"},
		"github.com/miekg/dns":                     {[]string{"internal/core/join/resolvconf.go"}, "only one file depends on it, so that it can be replaced"},
		"github.com/klauspost/compress/s2":         {[]string{"internal/core/wire/"}, "package wire encodes messages"},
		"github.com/google/btree":                  {[]string{"internal/core/gossip/", "internal/cluster/entries/index.go"}, "package gossip orders broadcasts, and package entries keys"},
		"github.com/hashicorp/memberlist":          {nil, "this is an independent implementation; only dev/compare may use it"},
	}
	for _, rule := range allowed {
		wantPaths(t, rule.files...)
	}
	for _, f := range sources(t) {
		for path := range f.imports() {
			rule, listed := allowed[path]
			if !listed || f.test && path != "github.com/hashicorp/memberlist" {
				continue
			}
			if !slices.ContainsFunc(rule.files, f.matches) {
				t.Errorf("%s imports %q: %s", f.path, path, rule.reason)
			}
		}
	}
}

// TestDocComments checks that all packages and exported names have a comment,
// except in the tools for tests.
func TestDocComments(t *testing.T) {
	packages := make(map[string]bool) // by folder: whether there is a package comment
	for _, f := range sources(t) {
		if f.test || isTestTool(strings.TrimPrefix(f.dir, "internal/")) {
			continue
		}
		packages[f.dir] = packages[f.dir] || f.tree.Doc.Text() != ""
		for _, d := range f.tree.Decls {
			for _, name := range undocumented(d) {
				t.Errorf("%s: %s has no doc comment", f.at(d), name)
			}
		}
	}
	for dir, documented := range packages {
		if !documented {
			t.Errorf("the package in %s has no package comment", dir)
		}
	}
}

// undocumented returns the exported names in a declaration that have no
// comment.
func undocumented(d ast.Decl) (names []string) {
	switch d := d.(type) {
	case *ast.FuncDecl:
		if d.Doc.Text() == "" && d.Name.IsExported() && (d.Recv == nil || receiver(d).IsExported()) {
			names = append(names, d.Name.Name)
		}
	case *ast.GenDecl:
		for _, spec := range d.Specs {
			names = append(names, undocumentedSpec(d, spec)...)
		}
	}
	return names
}

// undocumentedSpec returns the exported names in spec that have no comment.
// spec is a part of the declaration d. Its names also count as documented if d
// has a comment. Methods of interfaces always need their own comment.
func undocumentedSpec(d *ast.GenDecl, spec ast.Spec) (names []string) {
	switch s := spec.(type) {
	case *ast.TypeSpec:
		if s.Name.IsExported() && s.Doc.Text() == "" && d.Doc.Text() == "" {
			names = append(names, s.Name.Name)
		}
		if face, ok := s.Type.(*ast.InterfaceType); ok && s.Name.IsExported() {
			for _, m := range face.Methods.List {
				if len(m.Names) > 0 && m.Names[0].IsExported() && m.Doc.Text() == "" && m.Comment.Text() == "" {
					names = append(names, s.Name.Name+"."+m.Names[0].Name)
				}
			}
		}
	case *ast.ValueSpec:
		for _, name := range s.Names {
			if name.IsExported() && s.Doc.Text() == "" && s.Comment.Text() == "" && d.Doc.Text() == "" {
				names = append(names, name.Name)
			}
		}
	}
	return names
}

// receiver returns the name of a method's receiver type, without pointer and
// type parameters.
func receiver(d *ast.FuncDecl) *ast.Ident {
	typ := d.Recv.List[0].Type
	for {
		switch x := typ.(type) {
		case *ast.StarExpr:
			typ = x.X
		case *ast.IndexExpr:
			typ = x.X
		case *ast.IndexListExpr:
			typ = x.X
		case *ast.Ident:
			return x
		default:
			return ast.NewIdent("_")
		}
	}
}

func TestNoInit(t *testing.T) {
	const onlyInTests = "internal/testutil/longtest"
	wantPaths(t, "dev/mutate", "dev/querybench", "dev/release", onlyInTests)
	for _, f := range sources(t) {
		for _, d := range f.tree.Decls {
			if fn, ok := d.(*ast.FuncDecl); ok && fn.Recv == nil && fn.Name.Name == "init" && !f.matches(onlyInTests) {
				t.Errorf("%s: init functions are not allowed in a library", f.at(fn))
			}
		}
	}
}
