package cluster

import (
	"context"
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/format"
	"github.com/memberlist/memberlist/internal/cluster/succession"
)

func TestDirRemembersStart(t *testing.T) {
	runWithDisk(t, 0, Options{}, func(t *testing.T, c *testCluster) {
		var dir string
		process := func(starts, wantStarted bool) {
			t.Helper()
			n := c.new("n0")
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

func TestRecordFitsIntoJournal(t *testing.T) {
	r := dirRecord{Shards: make(map[string]succession.Standing)}
	for _, name := range []string{"a", "b"} {
		r.Shards[name] = succession.Standing{Needs: 1, From: slices.Repeat([]succession.Identity{{Name: strings.Repeat("n", 255)}}, 2000)}
	}
	var stored dirRecord
	encoded := r.encode()
	if err := json.Unmarshal([]byte(encoded), &stored); err != nil || len(encoded) > format.MaxAnnotation {
		t.Fatalf("%d bytes: %v", len(encoded), err)
	}
	if len(stored.Shards["a"].From) < 100 || len(stored.Shards["b"].From) < 100 || len(r.Shards["a"].From) != 2000 {
		t.Error("too many members are left out")
	}
}
