package main

import (
	"os"
	"slices"
	"testing"
	"testing/fstest"
)

func TestLongTestsAreFound(t *testing.T) {
	root := t.TempDir()
	err := os.CopyFS(root, fstest.MapFS{
		"internal/test/lan/lan.go": {Data: []byte(`package lan
			func New() { longtest.Require(t) }
			func Addr() {}`)},
		"a/a_test.go": {Data: []byte(`package a
			import "` + modulePath + `/internal/test/lan"
			var kinds = []func() int{func() int { return longtest.Runs(1, 2) }}
			func (w world) size() int { return longtest.Pick[int](1, 2) }
			func play(w world) { w.size() }
			func TestDirect() { t.Run("case", func() { longtest.Require(t) }) }
			func TestMethod() { play(w) }
			func TestTable() { for range kinds {} }
			func TestEnvironment() { os.Getenv("MEMBERLIST_LONG_TESTS") }
			func TestHelper() { lan.New() }
			func TestShort() { lan.Addr(); longtest.Seed(t) }`)},
		"b/b_test.go": {Data: []byte(`package b
			func TestMain() { flag.Set("checks", longtest.Pick("1", "2")) }
			func FuzzAny() {}`)},
	})
	if err != nil {
		t.Fatal(err)
	}
	for dir, want := range map[string][]string{
		"a": {"TestDirect", "TestEnvironment", "TestHelper", "TestMethod", "TestTable"},
		"b": {"FuzzAny"},
	} {
		if got, err := longTests(root, modulePath+"/"+dir); err != nil || !slices.Equal(got, want) {
			t.Errorf("package %s has the long tests %q, want %q; error: %v", dir, got, want, err)
		}
	}
	if _, err := longTests(root, modulePath+"/moved"); err == nil {
		t.Error("a package that does not exist is no error")
	}
}
