package repocheck

import (
	"os"
	"strings"
	"testing"

	"golang.org/x/tools/go/packages"
)

// TestOtherSystems checks the types of all packages and their tests for systems
// on which .ci/run runs no tests, or only some. It reads source code: go vet
// would first compile the standard library for each system, which takes much
// longer.
func TestOtherSystems(t *testing.T) {
	if os.Getenv("MEMBERLIST_LONG_TESTS") == "" {
		t.Skip("takes long; set MEMBERLIST_LONG_TESTS to run it")
	}
	for _, system := range []string{"windows/amd64", "darwin/arm64", "linux/386"} {
		goos, goarch, _ := strings.Cut(system, "/")
		loaded, err := packages.Load(&packages.Config{
			Mode: packages.LoadAllSyntax, Tests: true, Dir: root,
			Env: append(os.Environ(), "GOOS="+goos, "GOARCH="+goarch, "CGO_ENABLED=0"),
		}, "./...")
		if err != nil || len(loaded) == 0 {
			t.Fatalf("%s: %d packages, %v", system, len(loaded), err)
		}
		for p := range packages.Postorder(loaded) {
			for _, err := range p.Errors {
				t.Errorf("%s: %v", system, err)
			}
		}
	}
}
