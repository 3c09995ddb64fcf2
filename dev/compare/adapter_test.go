package compare

import (
	"os"
	"path/filepath"
	"reflect"
	"runtime"
	"strings"
	"testing"

	"github.com/hashicorp/memberlist"
	"go.uber.org/goleak"

	"github.com/memberlist/memberlist/dev/compare/adapter/generate/derive"
)

// TestMain fails if a goroutine outlives the tests. The exception is a probe of
// the reference, which waits for its ack also after Shutdown.
func TestMain(m *testing.M) {
	goleak.VerifyTestMain(m, goleak.IgnoreAnyFunction("github.com/hashicorp/memberlist.(*Memberlist).probeNode"))
}

// TestReferenceIsGenuine checks that the tests use the original
// hashicorp/memberlist. A replace directive in go.mod could replace it by our
// library, which would then be compared with itself.
func TestReferenceIsGenuine(t *testing.T) {
	const path, version = "github.com/hashicorp/memberlist", "v0.7.0"
	if got := reflect.TypeFor[memberlist.Memberlist]().PkgPath(); got != path {
		t.Errorf("types of hashicorp/memberlist are from %s", got)
	}
	create := runtime.FuncForPC(reflect.ValueOf(memberlist.Create).Pointer())
	if file, _ := create.FileLine(create.Entry()); !strings.Contains(file, path+"@"+version+"/") {
		t.Errorf("Create of hashicorp/memberlist is from %s, want version %s", file, version)
	}
}

// TestAdapterIsGenerated checks that package reference, which is generated from
// package ours, is up to date. The tests then call both libraries by the same
// code.
func TestAdapterIsGenerated(t *testing.T) {
	files, err := filepath.Glob("adapter/ours/*.go")
	if err != nil || len(files) == 0 {
		t.Fatalf("no files of package ours: %v", err)
	}
	for _, path := range files {
		ours, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		name := filepath.Base(path)
		reference, err := os.ReadFile(filepath.Join("adapter", "reference", name))
		if err != nil {
			t.Fatal(err)
		}
		if string(reference) != string(derive.Reference(name, ours)) {
			t.Errorf("adapter/reference/%s is outdated: run go generate in adapter/ours", name)
		}
	}
}
