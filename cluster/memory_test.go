package cluster

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/journal"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/memberlisttest"
)

var memoryMiB = flag.Int("max-mib", 1, "Options.MaxBytes in TestMemory, in MiB")

// memoryFactor is the multiple of MaxBytes in the documentation of that option.
const memoryFactor = 16

// TestMemory measures the live heap of members in the cases that need most. The
// constant in the documented bound is left out, because it would hide all the rest.
// The figures are in docs/cluster/measurements.md.
func TestMemory(t *testing.T) {
	if !longtest.Enabled() {
		t.Skipf("takes several seconds; set %s", longtest.Env)
	}
	for _, test := range []struct {
		name    string
		members int
		play    func(*memoryTest)
		limit   float64 // multiple of MaxBytes
	}{
		{"tiny keys", 1, (*memoryTest).tinyKeys, 2},
		{"drafts", 0, (*memoryTest).drafts, 2.5},
		{"renewals", 1, (*memoryTest).renewals, 2},
		{"topic", 2, (*memoryTest).topic, 2},
		{"slow receiver", 2, (*memoryTest).slowReceiver, memoryFactor},
		{"hanging disk", 1, (*memoryTest).hangingDisk, 6},
		{"merge", 2, (*memoryTest).merge, 4},
		{"all at once", 2, (*memoryTest).allAtOnce, memoryFactor},
	} {
		t.Run(test.name, func(t *testing.T) {
			runWith(t, 0, Options{MaxBytes: *memoryMiB << 20}, func(t *testing.T, c *testCluster) {
				m := newMemoryTest(c, test.members)
				defer close(m.disks.ended)
				test.play(m)
				factor := float64(m.peak-m.empty) / float64(len(m.maps)*c.opts.MaxBytes)
				if t.Logf("%.1f × MaxBytes", factor); factor > test.limit {
					t.Errorf("want at most %v", test.limit)
				}
			})
		})
	}
}

// label is a value that is decoded only once.
type label struct{ Text string }

// memoryTest is a cluster whose members all do the same.
type memoryTest struct {
	*testCluster
	maps        []*Map[label]
	disks       *stoppableDisks
	empty, peak int64 // size of the heap
}

// newMemoryTest starts members with folders. With 0, there is one that has not started.
func newMemoryTest(c *testCluster, members int) *memoryTest {
	c.dir = c.t.TempDir()
	m := &memoryTest{testCluster: c, disks: &stoppableDisks{ended: make(chan struct{})}}
	for i := range max(members, 1) {
		n := c.new(fmt.Sprint("n", i))
		n.disk.fs, c.nodes, m.maps = m.disks, append(c.nodes, n), append(m.maps, OpenMap[label](n, "labels"))
		if members > 0 {
			m.must(n.Start(c.t.Context()))
		}
	}
	time.Sleep(time.Second)
	m.empty = heapSize()
	return m
}

func (m *memoryTest) must(err error) {
	if err != nil {
		m.t.Fatal(err)
	}
}

// measure lets time pass, and looks at the heap before and afterwards.
func (m *memoryTest) measure(d time.Duration) {
	synctest.Wait()
	m.peak = max(m.peak, heapSize())
	synctest.Sleep(d)
	m.peak = max(m.peak, heapSize())
}

// noise returns text that compression hardly shortens.
func noise(size int, seed uint64) string {
	b, random := make([]byte, size), rand.New(rand.NewPCG(seed, 0))
	for i := range b {
		b[i] = 'A' + byte(random.IntN(26))
	}
	return string(b)
}

// fill puts keys on each member until its store is full. The members use different
// keys, and each call the same ones.
func (m *memoryTest) fill(valueSize int, ttl time.Duration) {
	for i, labels := range m.maps {
		value := label{noise(valueSize, uint64(i))}
		for k, err := 0, error(nil); err == nil; k++ {
			if err = labels.PutTTL(strconv.FormatInt(int64(k*len(m.maps)+i), 36), value, ttl); !errors.Is(err, ErrFull) {
				m.must(err)
			}
		}
	}
}

// read makes each member keep its decoded values.
func (m *memoryTest) read() {
	for _, labels := range m.maps {
		for key := range labels.All() {
			labels.Get(key)
		}
	}
}

func (m *memoryTest) tinyKeys() {
	m.fill(0, time.Hour)
	m.read()
	m.measure(time.Second)
}

func (m *memoryTest) drafts() {
	m.tinyKeys()
	m.must(m.nodes[0].Start(m.t.Context()))
	m.measure(time.Second)
}

// renewals writes five times MaxBytes under one key, and as much under keys that expire.
func (m *memoryTest) renewals() {
	value := label{noise(1000, 0)}
	for i := range 5 * m.opts.MaxBytes / 1000 {
		m.must(m.maps[0].PutTTL("renewed", value, time.Hour))
		m.must(m.maps[0].PutTTL(fmt.Sprint("session", i), value, time.Second))
		time.Sleep(1500 * time.Second / time.Duration(m.opts.MaxBytes)) // keeps the store nearly full
	}
	m.measure(time.Second)
}

func (m *memoryTest) topic() {
	ctx, cancel := context.WithCancel(m.t.Context())
	defer cancel()
	var topic *Topic[string]
	for _, n := range m.nodes {
		topic = OpenTopic[string](n, "t")
		messages := topic.Subscribe(ctx)
		go messages(func(Message[string]) bool { return true })
	}
	for topic.Publish("x") == nil {
	}
	m.measure(time.Second)
}

// slowReceiver replaces all values again and again, while streams hardly move.
func (m *memoryTest) slowReceiver() {
	m.net.SetAll(memberlisttest.Conditions{Latency: 200 * time.Millisecond})
	for range 8 {
		m.fill(20_000, 0)
		time.Sleep(250 * time.Millisecond)
	}
	m.measure(time.Second)
}

// hangingDisk stops the disk in a write of all data, and then puts long keys that
// expire at once.
func (m *memoryTest) hangingDisk() {
	m.disks.stopped.Store(true)
	m.fill(1000, time.Second)
	m.measure(2 * time.Second)
	for i := range 3 * m.opts.MaxBytes / 255 {
		m.must(m.maps[0].PutTTL(fmt.Sprintf("%0255d", i), label{}, time.Millisecond))
		time.Sleep(10 * time.Microsecond)
	}
	m.measure(time.Second)
}

// merge fills both sides of a partition, so that each catches up to twice MaxBytes.
func (m *memoryTest) merge() { m.mergeSides(0) }

func (m *memoryTest) mergeSides(valueSize int) {
	m.net.SetAll(memberlisttest.Conditions{Latency: 10 * time.Millisecond})
	m.net.Partition([]string{"n0"})
	m.fill(valueSize, time.Hour)
	time.Sleep(time.Minute)
	m.net.Heal()
	for size := m.maps[0].node.Inspect(0)[0].Len; m.maps[0].node.Inspect(0)[0].Len == size; {
		time.Sleep(10 * time.Millisecond)
	}
	m.measure(20 * time.Millisecond)
	m.eventually(5*time.Minute, "both have all keys", func() bool { return sameData(m.maps) })
	m.read()
	m.measure(time.Second)
}

// allAtOnce replaces all values of merged sides several times, while the disks hang
// and streams hardly move.
func (m *memoryTest) allAtOnce() {
	const valueSize = 4100 // a little more than a size class of the allocator
	m.mergeSides(valueSize)
	m.disks.stopped.Store(true)
	m.net.SetAll(memberlisttest.Conditions{Latency: 200 * time.Millisecond})
	for range 3 {
		m.fill(valueSize, time.Hour)
		time.Sleep(time.Second)
		m.read()
		m.measure(time.Second)
	}
}

// stoppableDisks is the file system of the computer, but writes hang while stopped
// is set, until ended is closed.
type stoppableDisks struct {
	journal.System
	stopped atomic.Bool
	ended   chan struct{}
}

func (d *stoppableDisks) Open(name string, flag int) (journal.File, error) {
	file, err := d.System.Open(name, flag)
	if err != nil || flag == os.O_RDONLY {
		return file, err
	}
	return stoppableFile{file, d}, nil
}

type stoppableFile struct {
	journal.File
	disks *stoppableDisks
}

func (f stoppableFile) WriteAt(b []byte, offset int64) (int, error) {
	if f.disks.stopped.Load() {
		<-f.disks.ended
	}
	return f.File.WriteAt(b, offset)
}

// Sync does nothing, to save time.
func (stoppableFile) Sync() error { return nil }
