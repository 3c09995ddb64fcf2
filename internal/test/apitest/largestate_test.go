package apitest

// The states of these tests are too large for their lines. The fixed deadline of a
// push/pull then limits the load, and the time of a call.

import (
	"encoding/binary"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/core/wire"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/internal/testutil/nodetest"
	"github.com/memberlist/memberlist/memberlisttest"
)

// One copy takes 32 s.
func TestPeriodicPushPullsLeaveRoomForNewcomer(t *testing.T) {
	withSets(t, "a b c", func(t *testing.T, c *setCluster) {
		c.pad(4_000_000)
		c.limitLines("a b c new", memberlisttest.Mbit)
		time.Sleep(90 * time.Second)
		c.discover(c.create("new"), "a")
		if !holdsWithin(85*time.Second, func() bool { return c.isReady("new") }) {
			t.Errorf("the periodic push/pulls crowd out a new member's state: %v", c.Nodes["new"].CheckReady())
		}
	})
}

func TestLargeStatesDoNotFillTheLines(t *testing.T) {
	longtest.Require(t)
	const seconds = 300
	var events nodetest.EventRecorder
	withSets(t, "a b c d e", func(t *testing.T, c *setCluster) {
		c.pad(4_000_000)
		for host := range c.Nodes {
			c.SetLine(host, memberlisttest.Line{Up: memberlisttest.Mbit, Down: memberlisttest.Mbit, Queue: 2 * time.Second})
		}
		time.Sleep(seconds * time.Second)
		load := float64(8*c.streams.bytes.Load()) / float64(len(c.Nodes)*seconds*memberlisttest.Mbit)
		if load > 0.47 {
			t.Errorf("push/pulls pile up, and take %.0f %% of the bandwidth", 100*load)
		}
		if strings.Contains(events.String(), "dead") {
			t.Errorf("push/pulls delay the probes until a running member is declared dead: %s", &events)
		}
	}, func(_ *keySet, c *memberlist.Config) { c.Events = &events })
}

// The slow seed's copy would take 80 s.
func TestSlowSeedDoesNotHoldUpJoin(t *testing.T) {
	withSets(t, "a b", func(t *testing.T, c *setCluster) {
		c.pad(1_000_000)
		c.limitLines("a", 100*memberlisttest.Kbit)
		begun := time.Now()
		_, err := c.create("new").Join(c.addrs("a b"))
		if took := time.Since(begun); err != nil || took > 21*time.Second || !holdsWithin(time.Second, func() bool { return c.isReady("new") }) {
			t.Errorf("a slow seed holds up the start beside a quick one: Join returns %v after %v, and CheckReady %v", err, took, c.Nodes["new"].CheckReady())
		}
	})
}

// Only the time of a call matters here, not its result.
func TestCallsEndInTimeWithLargeState(t *testing.T) {
	join := func(c *setCluster) { _, _ = c.Nodes["b"].Join(c.addrs("a")) }
	for name, test := range map[string]struct {
		call  func(*setCluster)
		limit time.Duration
	}{
		"Join":                     {join, 21 * time.Second},
		"Join of a stalled member": {func(c *setCluster) { c.Pause("a"); join(c) }, 21 * time.Second},
		"Leave":                    {leaveWhileWriting(5 * time.Second), 5 * time.Second},
		"Leave without a timeout":  {leaveWhileWriting(0), 15 * time.Second},
		"Shutdown during a Join": {func(c *setCluster) {
			go join(c)
			time.Sleep(time.Second)
			_ = c.Nodes["b"].Shutdown()
		}, 2 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			withSets(t, "a b", func(t *testing.T, c *setCluster) {
				c.pad(4_000_000)
				c.limitLines("a", 500*memberlisttest.Kbit)
				begun := time.Now()
				test.call(c)
				if took := time.Since(begun); took > test.limit {
					t.Errorf("the call blocks the program for %v, want at most %v", took, test.limit)
				}
			})
		})
	}
}

// leaveWhileWriting lets b leave with so many broadcasts that it hands its state over.
func leaveWhileWriting(timeout time.Duration) func(*setCluster) {
	return func(c *setCluster) {
		msg := numbered(strings.Repeat("x", 1000))
		for range 5000 {
			c.sets["b"].queue.QueueBroadcast(msg)
		}
		_ = c.Nodes["b"].Leave(timeout)
	}
}

// SECURITY.md states these limits.
func TestSlowRequestIsClosedInTime(t *testing.T) {
	for perSecond, limit := range map[int]time.Duration{100: 10 * time.Second, 5000: 100 * time.Second} {
		withSets(t, "a", func(t *testing.T, c *setCluster) {
			conn, err := c.Transport("client").DialTimeout(c.Addr("a"), time.Second)
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			if _, err := conn.Write(binary.BigEndian.AppendUint32([]byte{byte(wire.TypeEncrypted)}, 2<<20)); err != nil {
				t.Fatal(err)
			}
			c.repeat(time.Second, func() { _, _ = conn.Write(make([]byte, perSecond)) })
			begun := time.Now()
			_, _ = io.Copy(io.Discard, conn)
			if held := time.Since(begun); (held - limit).Abs() > time.Second {
				t.Errorf("a client that sends %d bytes per second holds a stream for %v, want %v", perSecond, held, limit)
			}
		}, func(_ *keySet, c *memberlist.Config) { c.Label, c.SecretKey = "", make([]byte, 16) })
	}
}
