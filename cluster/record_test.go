package cluster

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestDirRemembersStart(t *testing.T) {
	runWithDisk(t, 0, Options{}, func(t *testing.T, c *testCluster) {
		var dir string
		process := func(starts, wantStarted bool) {
			t.Helper()
			n := c.new("a")
			if dir = n.opts.Dir; !starts {
				n.opts.MinMembers = 2
			}
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			if err := n.Start(ctx); (err == nil) != starts {
				t.Fatalf("Start: %v", err)
			}
			if n.disk.hasStarted != wantStarted {
				t.Errorf("hasStarted is %v", n.disk.hasStarted)
			}
			n.Close()
		}
		process(false, false)
		process(false, false)
		process(true, false)
		process(false, true)
		process(true, true)
		if err := os.Remove(filepath.Join(dir, "data")); err != nil {
			t.Fatal(err)
		}
		process(true, false)
	})
}
