package memberlist_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// The go command selects the highest version of go-metrics that any module
// requires. If that of this library has no package compat, as v0.7.0, then
// go mod tidy fails in every program that imports this package.
func TestRequiredGoMetricsHasCompat(t *testing.T) {
	out, err := exec.Command("go", "list", "-m", "-f", "{{.Dir}}", "github.com/hashicorp/go-metrics").Output()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(filepath.Join(strings.TrimSpace(string(out)), "compat")); err != nil {
		t.Error(err)
	}
}

// TestProgramsWithOldGoMetricsCompile follows the steps of README.md
// for programs that import the package compat of go-metrics.
func TestProgramsWithOldGoMetricsCompile(t *testing.T) {
	if os.Getenv("DROPIN_CONSUMERS") != "all" {
		t.Skip("runs only with DROPIN_CONSUMERS=all")
	}
	for name, c := range map[string]struct{ require, pkg, tags string }{
		"dskit": {"github.com/grafana/dskit " + dskitVersion, "github.com/grafana/dskit/kv/memberlist", ""},
		"raft":  {"github.com/hashicorp/raft v1.7.2", "github.com/hashicorp/raft", ""},
		// Without the tag, Serf passes labels of armon/go-metrics to Config.
		"serf": {"github.com/hashicorp/serf v0.10.4", "github.com/hashicorp/serf/serf", "hashicorpmetrics"},
	} {
		t.Run(name, func(t *testing.T) {
			source := fmt.Sprintf("package main\n\nimport _ %q\nimport _ %q\n\nfunc main() {}\n", c.pkg, "github.com/hashicorp/memberlist")
			m := newModule(t, withThisLibrary, c.require)
			m.write(t, "main.go", source)
			m.mustRun(t, "go", "mod", "tidy")
			m.mustRun(t, "go", "build", "-tags="+c.tags, ".")
			m.checkLibrary(t)
		})
	}
}
