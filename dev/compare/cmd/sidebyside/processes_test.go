package main

import (
	"log"
	"os"
	"testing"
	"time"

	"github.com/memberlist/memberlist/dev/compare/harness"
)

// TestMain runs the tests. If startProcess has started this binary, it runs a
// Worker instead.
func TestMain(m *testing.M) {
	if len(os.Args) == 2 && os.Args[1] == workerArg {
		if err := runWorker(); err != nil {
			log.Fatal(err)
		}
		return
	}
	os.Exit(m.Run())
}

// TestWorkers checks that nodes in separate processes form a cluster, and that
// writes reach them, and that the resource usage is measured.
func TestWorkers(t *testing.T) {
	for _, library := range []harness.Kind{harness.Ours, harness.Reference} {
		t.Run(string(library), func(t *testing.T) {
			nodes, stop, err := startCluster(3, Setup{Library: library, StateSize: 1000, ClusterSize: 3})
			if err != nil {
				t.Fatal(err)
			}
			defer stop()
			cost, err := measureWrites(nodes, 4)
			if err != nil || cost.cpu <= 0 || cost.delays[0] <= 0 || cost.delays[0] == missed {
				t.Errorf("writes cost %+v, %v", cost, err)
			}
			for _, p := range nodes {
				if u, err := p.usage(); err != nil || u.CPU <= 0 || u.CPU > time.Minute || u.PeakMemory < 1<<20 || u.PeakMemory > 1<<30 {
					t.Errorf("usage %+v, %v", u, err)
				}
			}
		})
	}
}

func TestKillIsMeasured(t *testing.T) {
	if took, err := killProcesses(harness.Ours, 3, ringNeighbors(3, 2)); err != nil || took <= 0 {
		t.Errorf("all knew after %v, %v", took, err)
	}
}
