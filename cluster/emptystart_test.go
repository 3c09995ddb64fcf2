package cluster

// This file checks that Start does not end with maps that are empty only because the
// node is cut off. Package apitest has the faults that also concern a Delegate.

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"
)

// startWithin returns the result of Start with a timeout.
func startWithin(n *Node, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	return n.Start(ctx)
}

// A start that waits writes to its Dir, too. Those records are not the cluster's data.
func TestRestartDoesNotEndWaitForSeed(t *testing.T) {
	t.Parallel()
	runWithDisk(t, 1, Options{Rejoin: true}, func(t *testing.T, c *testCluster) {
		c.net.Partition([]string{"n0"})
		killed := t.TempDir()
		time.AfterFunc(time.Minute, func() {
			if err := os.CopyFS(killed, os.DirFS(c.dir+"/a")); err != nil {
				t.Error(err)
			}
		})
		for i, dir := range []string{c.dir + "/a", c.dir + "/a", killed} {
			n := c.new("a")
			n.opts.Dir = dir
			OpenMap[price](n, "prices").Put("default", price{1})
			if err := startWithin(n, 2*time.Minute); !strings.Contains(fmt.Sprint(err), c.net.Addr("n0")) {
				t.Fatalf("start %d returns %v", i+1, err)
			}
		}
	})
}

func TestDirThatHasRunStartsBesideSilentSeed(t *testing.T) {
	t.Parallel()
	runWithDisk(t, 2, Options{}, func(t *testing.T, c *testCluster) {
		c.nodes[1].Close()
		c.net.Partition([]string{"n0"})
		if err := startWithin(c.new("n1"), 11*time.Second); err != nil {
			t.Error(err)
		}
	})
}

// Each member would otherwise start alone, and their writes would collide.
func TestDirThatHasRunWaitsForFailingSource(t *testing.T) {
	t.Parallel()
	for _, rejoin := range []bool{false, true} {
		runWithDisk(t, 2, Options{Rejoin: rejoin}, func(t *testing.T, c *testCluster) {
			time.Sleep(5 * time.Second)
			c.nodes[1].Close()
			c.net.Partition([]string{"n0"})
			n := c.new("n1")
			n.serving.seeds.source = func(context.Context) ([]string, error) { return nil, errors.New("the registry is down") }
			if err := startWithin(n, 5*time.Minute); !strings.Contains(fmt.Sprint(err), "the registry is down") {
				t.Errorf("with Rejoin %v, Start returns %v", rejoin, err)
			}
		})
	}
}

func TestCallsSayWhyStartWaits(t *testing.T) {
	t.Parallel()
	run(t, 1, func(t *testing.T, c *testCluster) {
		c.net.Partition([]string{"n0"})
		n := c.new("a")
		prices := OpenMap[price](n, "prices")
		go n.Start(t.Context())
		wantCallsToName(t, n, prices, c.net.Addr("n0"))
	})
}

// wantCallsToName checks the errors of the calls that wait for Start.
func wantCallsToName(t *testing.T, n *Node, prices *Map[price], culprit string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	_, err := prices.Wait(ctx)
	for call, err := range map[string]error{"Wait": err, "Sync": n.Sync(ctx)} {
		if !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), culprit) {
			t.Errorf("%s returns %v", call, err)
		}
	}
	if err := n.CheckReady(); !strings.Contains(fmt.Sprint(err), culprit) {
		t.Errorf("CheckReady returns %v", err)
	}
}
