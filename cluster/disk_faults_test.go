package cluster

import (
	"context"
	"errors"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/testutil/disktest"
)

// newOnDisk creates a node that stores its data in an in-memory file system.
func (c *testCluster) newOnDisk(name string, files *disktest.FS) *Node {
	c.opts.Dir = "/node"
	n := c.new(name)
	c.opts.Dir, n.disk.fs = "", files
	return n
}

// startOnDisk is like newOnDisk, but it opens a map and starts the node.
func (c *testCluster) startOnDisk(name string, files *disktest.FS) (*Node, *Map[price]) {
	c.t.Helper()
	n := c.newOnDisk(name, files)
	m := OpenMap[price](n, "prices")
	c.mustStart(n)
	return n, m
}

// wantOnDisk checks the value that a node finds after a power failure.
func (c *testCluster) wantOnDisk(files *disktest.FS, key string, cents int) {
	c.t.Helper()
	n := c.newOnDisk("reader", files.AfterPowerFailure(rand.New(rand.NewPCG(1, 0))))
	defer n.Close()
	n.opts.Seeds = nil
	m := OpenMap[price](n, "prices")
	c.mustStart(n)
	if got, _ := m.Get(key); got.Cents != cents {
		c.t.Errorf("the disk has %d for %s, want %d", got.Cents, key, cents)
	}
}

// diskProblem returns the code and the text of a node's problems with its disk.
func diskProblem(n *Node) (text string) {
	for _, p := range n.Memberlist().Problems() {
		if strings.HasPrefix(p.Code, "disk_") {
			text += p.Code + ": " + p.Text
		}
	}
	return text
}

// TestFailingDisk lets writes fail for a while. The node must say so and work,
// and store the data when the disk works again.
func TestFailingDisk(t *testing.T) {
	t.Parallel()
	for code, cause := range map[string]error{"disk_full": syscall.ENOSPC, "disk_failing": syscall.EIO} {
		run(t, 1, func(t *testing.T, c *testCluster) {
			files, other := disktest.New(), openMaps(c.nodes)
			n, m := c.startOnDisk("n1", files)
			fail := func(op, _ string) error {
				if op == "write" {
					return cause
				}
				return nil
			}
			for cents := 1; cents <= 2; cents++ { // without and with a file
				files.Before(fail)
				c.put(m, "tea", cents)
				time.Sleep(time.Second)
				if err, syncErr := n.SaveError(), n.Sync(t.Context()); !errors.Is(err, cause) || !errors.Is(syncErr, cause) {
					t.Errorf("SaveError returns %v, and Sync %v, want %v", err, syncErr, cause)
				}
				if got := diskProblem(n); !strings.HasPrefix(got, code) || !strings.Contains(got, cause.Error()) {
					t.Errorf("the problem is %q, want %s with the error", got, code)
				}
				c.waitForValue(0, other, "tea", cents)
				files.Before(nil)
				c.eventually(6*time.Second, "the error ends", func() bool { return n.SaveError() == nil && diskProblem(n) == "" })
				c.wantOnDisk(files, "tea", cents)
			}
			if n.Memberlist().Stats().Dropped["disk: data not stored"] == 0 {
				t.Error("the errors are not counted")
			}
		})
	}
}

// Close makes a last attempt at once, and reports its result.
func TestCloseWithFullDisk(t *testing.T) {
	t.Parallel()
	for _, room := range []int64{0, 1 << 20} {
		run(t, 0, func(t *testing.T, c *testCluster) {
			files := disktest.New()
			files.SetCapacity(0)
			n, m := c.startOnDisk("n0", files)
			c.put(m, "tea", 250)
			c.eventually(time.Second, "the error is reported", func() bool { return n.SaveError() != nil })
			files.SetCapacity(room)
			if err := n.Close(); errors.Is(err, syscall.ENOSPC) != (room == 0) {
				t.Errorf("with %d free bytes, Close returns %v", room, err)
			} else if err == nil {
				c.wantOnDisk(files, "tea", 250)
			}
		})
	}
}

func TestSyncStoresAtOnce(t *testing.T) {
	t.Parallel()
	run(t, 0, func(t *testing.T, c *testCluster) {
		files := disktest.New()
		n, m := c.startOnDisk("n0", files)
		for cents := 1; cents <= 3; cents++ {
			c.put(m, "tea", cents)
			begun := time.Now()
			if err := n.Sync(t.Context()); err != nil || time.Since(begun) > 0 {
				t.Errorf("Sync returns %v after %v", err, time.Since(begun))
			}
			c.wantOnDisk(files, "tea", cents)
		}
	})
}

// hangAt makes the operation with this number block until release is called.
// hangs reports whether it has begun.
func hangAt(files *disktest.FS, number int64) (hangs func() bool, release func()) {
	var count atomic.Int64
	released := make(chan struct{})
	files.Before(func(string, string) error {
		if count.Add(1) == number {
			<-released
		}
		return nil
	})
	return func() bool { return count.Load() >= number }, func() { close(released); synctest.Wait() }
}

// TestHangAtEachOperation blocks each file operation of a node. Start must end
// with its context, SaveError must report the disk, and Close must leave the
// cluster. When the operation ends, the folder must be free.
func TestHangAtEachOperation(t *testing.T) {
	t.Parallel()
	for number, reached := int64(1), true; reached; number++ {
		run(t, 1, func(t *testing.T, c *testCluster) {
			files := disktest.New()
			hangs, release := hangAt(files, number)
			n := c.newOnDisk("n1", files)
			m := OpenMap[price](n, "prices")
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			if err := n.Start(ctx); err == nil {
				useHangingDisk(t, m, hangs)
			} else if !hangs() || !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("Start returns %v", err)
			}
			begun := time.Now()
			err := n.Close()
			if took := time.Since(begun); took > 2*hangTimeout || n.Memberlist() != nil && hangs() != (err != nil) {
				t.Errorf("Close returns %v after %v; the disk hangs: %v", err, took, hangs())
			}
			time.Sleep(time.Second)
			if c.nodes[0].Memberlist().NumMembers() > 1 {
				t.Error("the node has not left")
			}
			reached = hangs()
			release()
			files.Before(nil)
			c.startOnDisk("n2", files)
		})
		if t.Failed() {
			t.Fatalf("operation %d", number)
		}
	}
}

// useHangingDisk makes changes, and checks what the node says about its disk.
func useHangingDisk(t *testing.T, m *Map[price], hangs func() bool) {
	for cents := range 2 {
		if err := m.Put("tea", price{cents}); err != nil {
			t.Error(err)
		}
		time.Sleep(time.Second)
	}
	if hangs() {
		time.Sleep(hangTimeout)
		if err, syncErr := m.node.SaveError(), m.node.Sync(t.Context()); err == nil || syncErr == nil {
			t.Errorf("SaveError returns %v, and Sync %v", err, syncErr)
		}
		if got := diskProblem(m.node); !strings.HasPrefix(got, "disk_failing") {
			t.Errorf("the problem is %q", got)
		}
	}
}

func TestDiskContinuesAfterHang(t *testing.T) {
	t.Parallel()
	run(t, 0, func(t *testing.T, c *testCluster) {
		files := disktest.New()
		n, m := c.startOnDisk("n0", files)
		_, release := hangAt(files, 1)
		for cents := 1; cents <= 2; cents++ {
			c.put(m, "tea", cents)
			time.Sleep(hangTimeout)
		}
		if n.SaveError() == nil {
			t.Error("SaveError returns nil")
		}
		release()
		time.Sleep(time.Second)
		if err := n.SaveError(); err != nil || diskProblem(n) != "" {
			t.Errorf("SaveError returns %v, and the problem is %q", err, diskProblem(n))
		}
		c.wantOnDisk(files, "tea", 2)
	})
}

func TestCloseEndsStartOnHangingDisk(t *testing.T) {
	t.Parallel()
	run(t, 0, func(t *testing.T, c *testCluster) {
		files := disktest.New()
		_, release := hangAt(files, 1)
		defer release()
		n := c.newOnDisk("n0", files)
		time.AfterFunc(time.Minute, func() { n.Close() })
		if err := n.Start(t.Context()); !errors.Is(err, memberlist.ErrShutdown) {
			t.Errorf("Start returns %v", err)
		}
	})
}
