package cluster

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/journal"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/memberlisttest"
)

// runWithDisk is like run, but the nodes store their data on disk.
func runWithDisk(t *testing.T, n int, opts Options, f func(*testing.T, *testCluster)) {
	dir := t.TempDir()
	runWith(t, 0, opts, func(t *testing.T, c *testCluster) {
		c.dir = dir
		for i := range n {
			c.start(fmt.Sprint("n", i))
		}
		f(t, c)
	})
}

// copyFolder copies the file of a node as it is now, like a process that is
// killed leaves it behind. The node that is started next uses the copy if to is
// its name.
func (c *testCluster) copyFolder(from, to string) {
	c.t.Helper()
	content, err := os.ReadFile(filepath.Join(c.dir, from, "data"))
	if err == nil {
		err = errors.Join(os.MkdirAll(filepath.Join(c.dir, to), 0o700), os.WriteFile(filepath.Join(c.dir, to, "data"), content, 0o600))
	}
	if err != nil {
		c.t.Fatal(err)
	}
}

// killAll ends all nodes like kill -9: their files have the content that they
// have now.
func (c *testCluster) killAll() {
	var names []string
	for _, n := range c.nodes {
		names = append(names, n.conf.Name)
		c.copyFolder(n.conf.Name, "killed "+n.conf.Name)
	}
	for _, name := range names {
		c.kill(name)
	}
	for _, name := range names {
		c.copyFolder("killed "+name, name)
	}
}

// TestRestartFromDisk kills all members more than a second after the last
// change. After a day, they start again and must have all data. Values must have
// expired, and deletions must win over the older data of a member that was
// stopped earlier.
func TestRestartFromDisk(t *testing.T) {
	t.Parallel()
	runWithDisk(t, 3, Options{TombstoneTTL: 2 * time.Minute}, func(t *testing.T, c *testCluster) {
		maps := openMaps(c.nodes)
		c.put(maps[0], "tea", 250)
		c.put(maps[0], "milk", 100)
		c.put(maps[0], "deleted", 1)
		if err := errors.Join(maps[0].PutTTL("hour", price{1}, time.Hour), maps[0].PutTTL("day", price{1}, 24*time.Hour),
			OpenMap[string](c.nodes[0], "opened late").Put("k", "v"), OpenMemberMap[int](c.nodes[0], "load").Set(7)); err != nil {
			t.Fatal(err)
		}
		c.waitForValue(10*time.Second, maps, "deleted", 1)
		time.Sleep(time.Second)
		c.kill("n2")
		if err := maps[1].Delete("deleted"); err != nil {
			t.Fatal(err)
		}
		c.put(maps[1], "milk", 120)
		c.waitForValue(10*time.Second, maps[:2], "milk", 120)
		time.Sleep(time.Second)
		c.killAll()
		time.Sleep(24*time.Hour - 5*time.Minute) // longer than TombstoneTTL
		var restarted []*Map[price]
		for _, name := range []string{"n0", "n2", "n1"} {
			restarted = append(restarted, c.startWithMap(name)...)
			c.waitForValue(0, restarted, "milk", 120) // also on n0 alone, although n1 has written it
		}
		c.waitForValue(0, restarted, "tea", 250)
		c.waitForValue(0, restarted, "deleted", 0)
		c.waitForValue(0, restarted, "hour", 0)
		c.waitForValue(0, restarted, "day", 1)
		time.Sleep(5 * time.Minute)
		c.waitForValue(0, restarted, "day", 0)
		if v, _ := OpenMap[string](c.nodes[0], "opened late").Get("k"); v != "v" {
			t.Errorf("the map that was opened late has %q", v)
		}
		if v, ok := OpenMemberMap[int](c.nodes[0], "load").Get("n0"); ok {
			t.Errorf("the member map has the value %d of the previous process", v)
		}
	})
}

// TestUnopenedMap restarts a node with a program that does not open its map, and
// changes so much data that the file is replaced. The map must remain on disk.
func TestUnopenedMap(t *testing.T) {
	t.Parallel()
	runWithDisk(t, 0, Options{}, func(t *testing.T, c *testCluster) {
		c.put(c.startWithMap("n0")[0], "tea", 250)
		c.kill("n0")
		large := OpenMap[string](c.start("n0"), "large")
		for range 5 {
			if err := large.Put("k", strings.Repeat("x", 1<<20)); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Second)
		}
		c.kill("n0")
		c.waitForValue(0, c.startWithMap("n0"), "tea", 250)
	})
}

// TestMapsThatNobodyOpens restarts members with a program that does not open their
// map, for longer than TombstoneTTL. The map must be the same afterwards. Then one
// member opens it, and deletes a key: the key must not return from the others.
func TestMapsThatNobodyOpens(t *testing.T) {
	longtest.Require(t)
	t.Parallel()
	runWithDisk(t, 3, Options{TombstoneTTL: 2 * time.Minute}, func(t *testing.T, c *testCluster) {
		maps := openMaps(c.nodes)
		c.put(maps[0], "tea", 250)
		c.put(maps[0], "deleted", 1)
		c.waitForValue(10*time.Second, maps, "deleted", 1)
		time.Sleep(time.Second)
		c.killAll()
		for i := range 3 {
			c.start(fmt.Sprint("n", i))
		}
		time.Sleep(5 * time.Minute)
		maps = openMaps(c.nodes[:1])
		c.waitForValue(0, maps, "tea", 250)
		if err := maps[0].Delete("deleted"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Minute)
		maps = openMaps(c.nodes)
		for range 3 {
			c.waitForValue(0, maps, "tea", 250)
			c.waitForValue(0, maps, "deleted", 0)
			time.Sleep(time.Minute)
		}
	})
}

// TestStopOrder stops n0, which then runs alone for longer than TombstoneTTL while the
// others are stopped. It has never received their latest change, so that must remain.
func TestStopOrder(t *testing.T) {
	t.Parallel()
	runWithDisk(t, 3, Options{TombstoneTTL: 2 * time.Minute}, func(t *testing.T, c *testCluster) {
		maps := openMaps(c.nodes)
		c.put(maps[0], "milk", 100)
		time.Sleep(time.Minute)
		c.kill("n0")
		time.Sleep(time.Minute)
		c.put(maps[1], "tea", 250)
		time.Sleep(3 * time.Minute)
		c.kill("n1")
		c.kill("n2")
		maps = c.startWithMap("n0")
		time.Sleep(5 * time.Minute)
		maps = append(maps, c.startWithMap("n1")...)
		maps = append(maps, c.startWithMap("n2")...)
		time.Sleep(time.Minute)
		c.waitForValue(0, maps, "tea", 250)
		c.waitForValue(0, maps, "milk", 100)
	})
}

// TestOnlyCopyOfMap stops the only member that has opened a map, for longer than
// TombstoneTTL. Another one opens the map meanwhile, and adds a key. It cannot have
// deleted those that it does not know.
func TestOnlyCopyOfMap(t *testing.T) {
	t.Parallel()
	runWithDisk(t, 3, Options{TombstoneTTL: 2 * time.Minute}, func(t *testing.T, c *testCluster) {
		c.put(openMaps(c.nodes[2:])[0], "tea", 250)
		time.Sleep(time.Minute)
		c.kill("n2")
		time.Sleep(5 * time.Minute)
		maps := openMaps(c.nodes[:1])
		c.wantIgnored(maps[0])
		c.put(maps[0], "milk", 100)
		maps = append(maps, c.startWithMap("n2")...)
		time.Sleep(time.Minute)
		c.waitForValue(0, maps, "tea", 250)
		c.waitForValue(0, maps, "milk", 100)
	})
}

// TestKilledWhileWriting changes data all the time. At any moment, the file must
// have all changes that are more than a second old.
func TestKilledWhileWriting(t *testing.T) {
	t.Parallel()
	runWithDisk(t, 1, Options{}, func(t *testing.T, c *testCluster) {
		m := openMaps(c.nodes)[0]
		large := OpenMap[string](c.nodes[0], "large") // so that the file is replaced several times
		const perSecond = 50
		for i := 1; i <= 20*perSecond; i++ {
			c.put(m, "last", i)
			c.put(m, fmt.Sprint("key", i), i)
			if err := large.Put("k", strings.Repeat("x", i*100)); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Second / perSecond)
			if i%37 != 0 || i <= perSecond {
				continue
			}
			c.copyFolder("n0", "n1")
			copied := c.new("n1")
			copied.opts.Seeds = nil
			got := openMaps([]*Node{copied})[0]
			c.mustStart(copied)
			last, _ := got.Get("last")
			if last.Cents < i-perSecond {
				t.Fatalf("the file has change %d, and the latest is %d", last.Cents, i)
			}
			for k := 1; k <= last.Cents-1; k++ {
				if v, _ := got.Get(fmt.Sprint("key", k)); v.Cents != k {
					t.Fatalf("change %d is missing, but the file has change %d", k, last.Cents)
				}
			}
			copied.Close()
		}
	})
}

// TestOldCopyOfFolder restores an old copy of a member's folder. Nothing that was
// changed or deleted since may return, even if the other members have forgotten
// the deletions.
func TestOldCopyOfFolder(t *testing.T) {
	longtest.Require(t)
	t.Parallel()
	for name, age := range map[string]time.Duration{"shorter than TombstoneTTL": time.Minute, "longer than TombstoneTTL": 5 * time.Minute} {
		t.Run(name, func(t *testing.T) {
			runWithDisk(t, 3, Options{TombstoneTTL: 2 * time.Minute}, func(t *testing.T, c *testCluster) {
				maps := openMaps(c.nodes)
				other := OpenMap[string](c.nodes[2], "only on n2")
				if err := other.Put("k", "v"); err != nil {
					t.Fatal(err)
				}
				c.put(maps[2], "changed", 1)
				c.put(maps[2], "deleted", 1)
				c.waitForValue(10*time.Second, maps, "deleted", 1)
				time.Sleep(time.Second)
				c.copyFolder("n2", "copy")
				c.put(maps[0], "changed", 2)
				if err := maps[0].Delete("deleted"); err != nil {
					t.Fatal(err)
				}
				time.Sleep(age)
				c.kill("n2")
				c.copyFolder("copy", "n2")
				maps = append(maps[:2], c.startWithMap("n2")...)
				for range 3 {
					c.waitForValue(0, maps, "changed", 2)
					c.waitForValue(0, maps, "deleted", 0)
					time.Sleep(time.Minute)
				}
				dropped := c.nodes[2].Memberlist().Stats().Dropped["shared data: stored data older than TombstoneTTL"]
				if (dropped > 0) != (age > c.opts.TombstoneTTL) {
					t.Errorf("it is counted %d times that stored data was discarded", dropped)
				}
				if v, _ := OpenMap[string](c.nodes[2], "only on n2").Get("k"); v != "v" {
					t.Errorf("the map that no other member has is lost: %q", v)
				}
			})
		})
	}
}

// TestDamagedFolder starts a node with a damaged file, and with one of a newer
// version. Start must return an error and leave the file unchanged.
func TestDamagedFolder(t *testing.T) {
	t.Parallel()
	runWithDisk(t, 1, Options{}, func(t *testing.T, c *testCluster) {
		c.put(openMaps(c.nodes)[0], "tea", 250)
		c.kill("n0")
		file := filepath.Join(c.dir, "n0", "data")
		content, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for want, change := range map[error]func([]byte){
			journal.ErrDamaged: func(b []byte) { b[len(b)/2]++ },
			journal.ErrNewer:   func(b []byte) { b[len("memberlist data ")]++ },
		} {
			changed := slices.Clone(content)
			change(changed)
			if err := os.WriteFile(file, changed, 0o600); err != nil {
				t.Fatal(err)
			}
			n := c.new(want.Error())
			n.opts.Dir = filepath.Dir(file)
			if err := n.Start(t.Context()); !errors.Is(err, want) || !strings.Contains(err.Error(), file) {
				t.Errorf("Start returns %v, want %v", err, want)
			}
			if after, _ := os.ReadFile(file); !slices.Equal(after, changed) {
				t.Errorf("%v: the file was changed", want)
			}
		}
	})
}

// TestFolderOfTwoNodes starts a second node with the folder of the first one.
func TestFolderOfTwoNodes(t *testing.T) {
	t.Parallel()
	runWithDisk(t, 1, Options{}, func(t *testing.T, c *testCluster) {
		second := c.new("n1")
		second.opts.Dir = filepath.Join(c.dir, "n0")
		if err := second.Start(t.Context()); !errors.Is(err, journal.ErrInUse) {
			t.Errorf("the second node: %v", err)
		}
		c.kill("n0")
		c.start("n0") // the folder is free again
	})
}

// TestSampleFolders opens a folder that was written in each version of the
// format.
func TestSampleFolders(t *testing.T) {
	t.Parallel()
	for version := 1; version <= journal.Version; version++ {
		runWithDisk(t, 0, Options{}, func(t *testing.T, c *testCluster) {
			content, err := os.ReadFile(fmt.Sprintf("testdata/data-%d", version))
			if err != nil {
				t.Fatal(err)
			}
			dir := filepath.Join(c.dir, "n0")
			if err := errors.Join(os.MkdirAll(dir, 0o700), os.WriteFile(filepath.Join(dir, "data"), content, 0o600)); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Hour) // the file was written at the time at which the test begins
			maps := c.startWithMap("n0")
			c.waitForValue(0, maps, "tea", 250)
			c.waitForValue(0, maps, "deleted", 0)
			c.waitForValue(0, maps, "expired", 0)
			if v, deleted := maps[0].space.Lookup("deleted"); v.Writer != "n0" || !deleted {
				t.Errorf("version %d: the deletion is missing: %+v", version, v)
			}
		})
	}
}

// TestStoredChangesReachOthers checks that a node that stores its data also
// sends it, and that restored data does not replace newer data.
func TestStoredChangesReachOthers(t *testing.T) {
	longtest.Require(t)
	t.Parallel()
	runWithDisk(t, 2, Options{}, func(t *testing.T, c *testCluster) {
		c.net.SetAll(memberlisttest.Conditions{Loss: 0.3})
		maps := openMaps(c.nodes)
		for i := range 20 {
			c.put(maps[0], "tea", i+1)
			c.waitForValue(time.Minute, maps, "tea", i+1)
			c.kill("n1")
			c.put(maps[0], "tea", 100+i)
			maps = append(maps[:1], c.startWithMap("n1")...)
			c.waitForValue(time.Minute, maps, "tea", 100+i)
		}
	})
}
