package longtest

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// firstSeeds returns the seeds that ForEachSeed would use.
func firstSeeds(t *testing.T, explore string) []uint64 {
	t.Setenv(SeedEnv, "")
	t.Setenv(ExploreEnv, explore)
	return seeds(t, 2)
}

func TestSeedsAreFixedUnlessExplored(t *testing.T) {
	for _, a := range []string{"", "monday", "tuesday"} {
		for _, b := range []string{"", "monday", "tuesday"} {
			if x, y := firstSeeds(t, a), firstSeeds(t, b); slices.Equal(x, y) != (a == b) {
				t.Errorf("%s=%q gives %v, and %q gives %v", ExploreEnv, a, x, b, y)
			}
		}
	}
}

func TestFoundSeedsJoinTheFixedOnes(t *testing.T) {
	want := append([]uint64{7}, firstSeeds(t, "")...)
	found[t.Name()] = []uint64{7}
	defer delete(found, t.Name())
	if got := firstSeeds(t, ""); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

// A test that is renamed would silently lose its seeds.
func TestFoundSeedsHaveTheirTest(t *testing.T) {
	if _, err := os.Stat("../../../dev"); err != nil {
		t.Skip("some tests are in the module dev, which a downloaded copy of this module lacks")
	}
	var sources strings.Builder
	err := filepath.WalkDir("../../..", func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, "_test.go") {
			return err
		}
		source, err := os.ReadFile(path)
		sources.Write(source)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	for name := range found {
		if function, _, _ := strings.Cut(name, "/"); !strings.Contains(sources.String(), "\nfunc "+function+"(") {
			t.Errorf("found.go has seeds of %s, which does not exist", function)
		}
	}
}
