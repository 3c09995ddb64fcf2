package cluster

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/testutil/disktest"
)

// Changes in quick succession cost one write, which a power failure may tear.
func TestOneWriteForManyChanges(t *testing.T) {
	t.Parallel()
	run(t, 0, func(t *testing.T, c *testCluster) {
		files := disktest.New()
		_, m := c.startOnDisk("n0", files)
		c.put(m, "tea", 1)
		time.Sleep(time.Second)
		var writes atomic.Int64
		files.Before(func(op, _ string) error {
			if op == "write" {
				writes.Add(1)
			}
			return nil
		})
		for cents := range 10 {
			c.put(m, "tea", cents)
			time.Sleep(saveDelay / 20)
		}
		if time.Sleep(5 * time.Second); writes.Load() != 1 {
			t.Errorf("%d writes", writes.Load())
		}
	})
}

// A change writes as many bytes with 1,000 other maps as without them.
func TestWritesIgnoreOtherMaps(t *testing.T) {
	t.Parallel()
	written := make(map[int]int64)
	for _, others := range []int{0, 1000} {
		run(t, 0, func(t *testing.T, c *testCluster) {
			files := disktest.New()
			n, m := c.startOnDisk("n0", files)
			for i := range others {
				c.put(OpenMap[price](n, fmt.Sprint("other ", i)), "tea", 1)
			}
			time.Sleep(time.Second)
			before := files.Written()
			for cents := range 20 {
				c.put(m, "tea", cents)
				time.Sleep(10 * time.Second)
			}
			written[others] = files.Written() - before
		})
	}
	if written[1000] > written[0]*11/10 {
		t.Errorf("bytes by the number of other maps: %v", written)
	}
}

func TestErasedValuesLeaveTheDisk(t *testing.T) {
	t.Parallel()
	for name, erase := range map[string]func(*Map[string]) error{
		"deleted": func(m *Map[string]) error { defer time.Sleep(35 * time.Second); return m.Delete("key") },
		"expired": func(*Map[string]) error { time.Sleep(45 * time.Second); return nil },
		"closed":  func(m *Map[string]) error { return errors.Join(m.Delete("key"), m.node.Close()) },
	} {
		run(t, 0, func(t *testing.T, c *testCluster) {
			files := disktest.New()
			n, _ := c.startOnDisk("n0", files)
			m := OpenMap[string](n, "passwords")
			stored := func() bool { return bytes.Contains(files.Files()["data"], []byte("secret")) }
			if err := errors.Join(m.PutTTL("key", "secret", 10*time.Second), n.Sync(t.Context())); err != nil || !stored() {
				t.Fatalf("the value is not stored: %v", err)
			}
			if err := erase(m); err != nil || stored() {
				t.Errorf("%s: the value is stored: %v; %v", name, stored(), err)
			}
		})
	}
}

// What a member discards after a long absence can be read from a copy.
func TestDiscardedEntriesAreKept(t *testing.T) {
	t.Parallel()
	runWith(t, 2, Options{TombstoneTTL: time.Minute}, func(t *testing.T, c *testCluster) {
		files, others := disktest.New(), openMaps(c.nodes)
		n, m := c.startOnDisk("absent", files)
		c.put(m, "tea", 250)
		time.Sleep(30 * time.Second)
		if err := errors.Join(n.Close(), others[0].Delete("tea")); err != nil {
			t.Fatal(err)
		}
		time.Sleep(3 * time.Minute)
		c.startOnDisk("absent", files)
		time.Sleep(5 * time.Second)
		c.wantOnDisk(files, "tea", 0)
		copied := disktest.New()
		for name, content := range files.Files() {
			if strings.HasPrefix(name, "discarded-") {
				copied.SetFile("/node/data", content)
			}
		}
		c.wantOnDisk(copied, "tea", 250)
	})
}
