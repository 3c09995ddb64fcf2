package cluster

import (
	"context"
	"fmt"
	"iter"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// watchLog reads a watch in a goroutine.
type watchLog struct {
	t     *testing.T
	mu    sync.Mutex
	lines []string
}

func logWatch(t *testing.T, changes iter.Seq[Change[price]]) *watchLog {
	l := &watchLog{t: t}
	go changes(func(c Change[price]) bool {
		line := fmt.Sprint(c.Key, "=", c.Value.Cents)
		switch {
		case c == Change[price]{EndOfSnapshot: true}:
			line = "end"
		case c.Deleted && c.Expired:
			line = c.Key + " expired"
		case c.Deleted:
			line = c.Key + " deleted"
		}
		l.mu.Lock()
		defer l.mu.Unlock()
		l.lines = append(l.lines, line)
		return true
	})
	return l
}

// want checks what was read since the previous call.
func (l *watchLog) want(lines ...string) {
	l.t.Helper()
	synctest.Wait()
	l.mu.Lock()
	defer l.mu.Unlock()
	if !slices.Equal(l.lines, lines) {
		l.t.Errorf("the watch returns %q, want %q", l.lines, lines)
	}
	l.lines = nil
}

func TestWatchPrefix(t *testing.T) {
	t.Parallel()
	run(t, 1, func(t *testing.T, c *testCluster) {
		m := openMaps(c.nodes)[0]
		for _, key := range []string{"b/3", "a/1", "b/1", "b/2", "b", "c/1"} {
			c.put(m, key, 1)
		}
		ctx, cancel := context.WithCancel(t.Context())
		early, changes, plain := m.WatchPrefix(ctx, "b/"), m.WatchPrefix(t.Context(), "b/"), m.Watch(t.Context())
		c.put(m, "b/0", 2)
		c.put(m, "b/1", 2)
		_ = m.Delete("b/2")
		cancel()
		synctest.Wait()
		logWatch(t, early).want()
		log, empty := logWatch(t, changes), logWatch(t, m.WatchPrefix(t.Context(), "x/"))
		log.want("b/1=2", "b/2 deleted", "b/3=1", "end", "b/0=2")
		empty.want("end")
		logWatch(t, plain).want("a/1=1", "b=1", "b/1=2", "b/2 deleted", "b/3=1", "c/1=1", "b/0=2")
		for _, key := range []string{"b", "x/", "b/3", "c/1"} {
			c.put(m, key, 3)
		}
		log.want("b/3=3")
		empty.want("x/=3")
	})
}

// An empty snapshot must not end before the node knows that the map is empty.
func TestSnapshotEndsWhenMapIsLoaded(t *testing.T) {
	t.Parallel()
	run(t, 3, func(t *testing.T, c *testCluster) {
		c.put(openMaps(c.nodes[:2])[0], "a/1", 1)

		starting := c.new("starting")
		log := logWatch(t, OpenMap[price](starting, "prices").WatchPrefix(t.Context(), "a/"))
		log.want()
		c.mustStart(starting)
		log.want("a/1=1", "end")

		c.net.Partition([]string{"n2"})
		time.Sleep(time.Minute)
		log = logWatch(t, openMaps(c.nodes[2:])[0].WatchPrefix(t.Context(), "a/"))
		time.Sleep(time.Minute)
		log.want()
		c.net.Heal()
		time.Sleep(2 * time.Minute)
		log.want("a/1=1", "end")
	})
}

func TestWatchTellsExpiryFromDelete(t *testing.T) {
	t.Parallel()
	run(t, 2, func(t *testing.T, c *testCluster) {
		maps := openMaps(c.nodes)
		c.put(maps[0], "replaced", 1) // its expiry leaves a tombstone
		for _, key := range []string{"deleted", "expiring", "replaced", "revived"} {
			_ = maps[0].PutTTL(key, price{2}, 10*time.Second)
			time.Sleep(time.Second)
		}
		slow := maps[1].WatchPrefix(t.Context(), "")
		logs := []*watchLog{logWatch(t, maps[0].WatchPrefix(t.Context(), "")), logWatch(t, maps[1].WatchPrefix(t.Context(), ""))}
		synctest.Wait()
		_ = maps[0].Delete("deleted")
		time.Sleep(time.Minute)
		for _, log := range logs {
			log.want("deleted=2", "expiring=2", "replaced=2", "revived=2", "end", "deleted deleted", "expiring expired", "replaced expired", "revived expired")
		}
		c.put(maps[0], "revived", 3)
		time.Sleep(time.Second)
		_ = maps[0].Delete("revived")
		time.Sleep(10 * time.Minute) // the store forgets the expired key
		logWatch(t, slow).want("deleted deleted", "expiring expired", "replaced expired", "revived deleted", "end")
	})
}

// A writer raises all values in the order of their keys, again and again. A snapshot
// has one moment of that, although the writer goes on during the scan.
func TestScansAreSnapshots(t *testing.T) {
	t.Parallel()
	run(t, 1, func(t *testing.T, c *testCluster) {
		const keys = 5000
		m := openMaps(c.nodes)[0]
		put := func(i int) { _ = m.Put(fmt.Sprintf("%04d", i%keys), price{i}) }
		for i := range keys {
			put(i)
		}
		var isDone atomic.Bool
		var writer sync.WaitGroup
		writer.Go(func() {
			for i := keys; !isDone.Load(); i++ {
				put(i)
			}
		})
		for range 10 {
			for _, snapshot := range []iter.Seq2[string, price]{m.All(), m.Prefix("")} {
				values := slices.SortedFunc(maps.Values(maps.Collect(snapshot)), func(a, b price) int { return a.Cents - b.Cents })
				if len(values) != keys || values[keys-1].Cents-values[0].Cents != keys-1 {
					t.Errorf("the %d values are not those of one moment", len(values))
				}
			}
		}
		isDone.Store(true)
		writer.Wait()
	})
}
