package manualtest

import (
	"context"
	"io"
	"regexp"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/discover"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/internal/testutil/testbed"
	"github.com/memberlist/memberlist/internal/testutil/textfile"
	"github.com/memberlist/memberlist/memberlisttest"
)

// TestLargestState tries each row of the Delegate guide's table of link speeds
// and sizes. Five members each have such a link, and two of them are seeds.
// Only the first row runs, unless MEMBERLIST_EXPLORE is set.
func TestLargestState(t *testing.T) {
	page, err := textfile.Read("../../../docs/delegates.md")
	rows := regexp.MustCompile(`\| (\d+) Mbit/s.* \| (\d+) (kB|MB) \|`).FindAllStringSubmatch(string(page), -1)
	if len(rows) < 3 {
		t.Fatalf("the table has the rows %q: %v", rows, err)
	}
	for _, row := range rows {
		mbits, _ := strconv.ParseInt(row[1], 10, 64) // the pattern allows only digits
		size, _ := strconv.Atoi(row[2])
		size *= map[string]int{"kB": 1e3, "MB": 1e6}[row[3]]
		t.Run(row[1]+" Mbit", func(t *testing.T) {
			if size > 1e6 && !longtest.Exploring() {
				t.Skipf("a copy takes as long as in the first row, but far more CPU time: set %s", longtest.ExploreEnv)
			}
			synctest.Test(t, func(t *testing.T) { tryState(t, mbits*memberlisttest.Mbit, size) })
		})
	}
}

func tryState(t *testing.T, speed int64, size int) {
	c := slowCluster{t: t, network: testbed.Network(t), speed: speed, members: make(map[string]*blobMember)}
	c.network.SetAll(memberlisttest.Conditions{Latency: 5 * time.Millisecond})
	c.restart("the seeds load the state from their disks", newBlob(1, size), "a", "b")
	c.restart("three members join at once", nil, "c", "d", "e")
	for _, name := range []string{"a", "b", "c", "d", "e"} {
		c.restart("a rolling deploy", nil, name)
	}
	time.Sleep(10 * time.Second)
	c.restart("all seeds restart together", nil, "a", "b")

	c.members["e"].MergeRemoteState(newBlob(2, size), false)
	deadline := time.Now().Add(10 * time.Minute)
	for name, m := range c.members {
		for ; versionOf(m.LocalState(false)) != 2; time.Sleep(time.Second) {
			if time.Now().After(deadline) {
				t.Fatalf("no push/pull has brought a change to %s", name)
			}
		}
	}
}

// A slowCluster has the seeds a and b, and a strict bootstrap.
type slowCluster struct {
	t       *testing.T
	network *memberlisttest.Network
	speed   int64 // of each member's link, in bits per second
	members map[string]*blobMember
}

// restart starts members together, after a crash of their predecessors. Each must
// become ready with the state.
func (c *slowCluster) restart(step string, loaded []byte, names ...string) {
	for _, name := range names {
		if old := c.members[name]; old != nil {
			c.network.Crash(name)
			old.list.Shutdown()
		}
	}
	for _, name := range names {
		c.members[name] = c.start(name, loaded)
	}
	begun := time.Now()
	ctx, cancel := context.WithTimeout(c.t.Context(), time.Minute)
	defer cancel()
	for _, name := range names {
		if err := c.members[name].list.WaitReady(ctx); err != nil {
			c.t.Fatalf("%s: %s is not ready: %v", step, name, err)
		}
		if c.members[name].LocalState(false) == nil {
			c.t.Fatalf("%s: %s is ready without the state", step, name)
		}
	}
	c.t.Logf("%s: %v ready after %.1f s", step, names, time.Since(begun).Seconds())
}

func (c *slowCluster) start(name string, loaded []byte) *blobMember {
	m, conf := &blobMember{blob: loaded}, memberlist.DefaultLANConfig()
	conf.Name, conf.Transport, conf.LogOutput = name, c.network.Transport(name), io.Discard
	conf.Label, conf.Delegate, conf.StrictBootstrap = "slow", m, true
	conf.EnableCompression = false // a blob is nearly all zeros
	c.network.SetLine(name, memberlisttest.Line{Up: c.speed, Down: c.speed})
	list, err := memberlist.Create(conf)
	if err != nil {
		c.t.Fatal(err)
	}
	m.list = list
	c.t.Cleanup(func() { list.Shutdown() })
	go discover.Run(c.t.Context(), list, discover.Static(c.network.Addr("a"), c.network.Addr("b")))
	return m
}

// newBlob returns a state whose first byte is its version.
func newBlob(version byte, size int) []byte { return append([]byte{version}, make([]byte, size-1)...) }

func versionOf(blob []byte) byte {
	if len(blob) == 0 {
		return 0
	}
	return blob[0]
}

// A blobMember is a Delegate that keeps the latest blob, and gossips nothing.
type blobMember struct {
	list *memberlist.Memberlist
	mu   sync.Mutex
	blob []byte
}

func (*blobMember) NodeMeta(int) []byte             { return nil }
func (*blobMember) NotifyMsg([]byte)                {}
func (*blobMember) GetBroadcasts(int, int) [][]byte { return nil }

func (m *blobMember) LocalState(bool) []byte {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.blob
}

func (m *blobMember) MergeRemoteState(blob []byte, _ bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if versionOf(blob) > versionOf(m.blob) {
		m.blob = blob
	}
}
