package longtest

import (
	"os"
	"os/exec"
	"testing"
)

// RequireProgram skips a test unless the programs are installed. In CI, which
// sets the variable CI, the test fails instead: .ci/run must install them.
func RequireProgram(t testing.TB, names ...string) {
	t.Helper()
	for _, name := range names {
		if _, err := exec.LookPath(name); err != nil && os.Getenv("CI") != "" {
			t.Fatalf("%s is not installed", name)
		} else if err != nil {
			t.Skipf("%s is not installed", name)
		}
	}
}
