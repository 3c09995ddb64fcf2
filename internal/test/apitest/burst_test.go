package apitest

import (
	"context"
	"errors"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/core/stream"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/internal/testutil/nodetest"
	"github.com/memberlist/memberlist/memberlisttest"
)

// A burster is a node that sends many messages to one member at once.
type burster struct {
	*virtualCluster
	sender, receiver *memberlist.Memberlist
	dials, received  atomic.Int64
	isBlocked        atomic.Bool // the receiver's NotifyMsg
}

func newBurster(t *testing.T) *burster {
	b := &burster{virtualCluster: newVirtualCluster(t)}
	b.receiver = b.start("a", lan, nodetest.NoTimers, func(c *memberlist.Config) {
		c.Delegate = &nodetest.App{Msg: func([]byte) {
			if b.received.Add(1); b.isBlocked.Load() {
				<-t.Context().Done()
			}
		}}
	})
	b.sender = b.start("b", lan, nodetest.NoTimers, uncompressed, wrapStreams(t, func(c net.Conn) net.Conn { b.dials.Add(1); return c }))
	b.dials.Store(0)
	b.SetAll(memberlisttest.Conditions{Latency: time.Millisecond})
	return b
}

// begin starts the calls. The function wait checks that each returns want.
func (b *burster) begin(calls, size int, want error) (wait func()) {
	var all sync.WaitGroup
	var report sync.Once
	to, msg := b.receiver.LocalNode(), make([]byte, size)
	for range calls {
		all.Go(func() {
			if err := b.sender.SendReliable(to, msg); !errors.Is(err, want) {
				report.Do(func() { b.t.Errorf("one of %d calls returns %v, want %v", calls, err, want) })
			}
		})
	}
	synctest.Wait()
	return all.Wait
}

func TestBurstOfReliableMessagesArrives(t *testing.T) {
	for name, c := range map[string]struct {
		calls, size int
		after       time.Duration // since the join
	}{
		"more than the receiver's streams": {2 * stream.MaxStreams, 100, 0},
		"more than the receiver's memory":  {stream.MaxServedBytes>>20 + 32, 1 << 20, 0},
		"first messages, with their pings": {stream.MaxStreams, 10_000, time.Hour},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := newBurster(t)
				time.Sleep(c.after)
				b.SetLine("a", memberlisttest.Line{Down: 500 * memberlisttest.Mbit})
				b.begin(c.calls, c.size, nil)()
				if synctest.Wait(); b.received.Load() != int64(c.calls) {
					t.Errorf("%d of %d messages have arrived", b.received.Load(), c.calls)
				}
			})
		})
	}
}

// The round trips limit each stream, so that a message takes over half of TCPTimeout.
// The receiver has room for all seven, but the sender cannot know that.
func TestLongMessagesToADistantMemberArrive(t *testing.T) {
	longtest.Require(t)
	synctest.Test(t, func(t *testing.T) {
		b := newBurster(t)
		b.SetAll(memberlisttest.Conditions{Latency: 80 * time.Millisecond})
		b.begin(7, 20<<20, nil)()
	})
}

// The receiver reads no message, because its backlog is full.
func TestBurstToABlockedMemberEndsInTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBurster(t)
		nodetest.Streams(b.receiver).Backlog.Take(stream.MaxBacklog, true)
		b.isBlocked.Store(true)
		b.begin(1, 100, nil)() // the last that fits
		b.dials.Store(0)
		begun, limit := time.Now(), 2*nodetest.Conf(b.sender).TCPTimeout
		b.begin(2*stream.MaxStreams, 100, os.ErrDeadlineExceeded)()
		if took, dials := time.Since(begun), b.dials.Load(); took > limit || dials > stream.MaxSending {
			t.Errorf("the calls take %v and %d streams, want at most %v and %d", took, dials, limit, stream.MaxSending)
		}
	})
}

func TestWaitingMessagesEndWithContextAndShutdown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBurster(t)
		b.Partition([]string{"a"})
		wait := b.begin(stream.MaxStreams, 100, memberlist.ErrShutdown)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		wantEnd(t, time.Second, context.DeadlineExceeded, func() error { return b.sender.SendReliableContext(ctx, b.receiver.LocalNode(), nil) })
		begun := time.Now()
		go b.sender.Shutdown()
		if wait(); time.Since(begun) > 100*time.Millisecond {
			t.Errorf("the calls end %v after Shutdown has begun", time.Since(begun))
		}
		time.Sleep(time.Minute) // the dials end
	})
}

func TestBurstDelaysNoOtherMessage(t *testing.T) {
	longtest.Require(t)
	for name, c := range map[string]struct {
		calls, size int
		other       string // the member that gets a shorter message
		otherSize   int
	}{
		"to another member":            {stream.MaxStreams, 100, "c", 0},
		"beside long messages":         {4, 20 << 20, "a", 0},
		"a longer one that still fits": {4, 20 << 20, "a", 20_000},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := newBurster(t)
				b.create("c", lan, nodetest.NoTimers)
				b.Link("b", "a").Set(memberlisttest.Conditions{Latency: 100 * time.Millisecond})
				defer b.begin(c.calls, c.size, nil)()
				ctx, cancel := context.WithTimeout(t.Context(), 3*b.Link("b", c.other).Conditions().Latency+10*time.Millisecond)
				defer cancel()
				if err := b.sender.SendReliableContext(ctx, b.Nodes[c.other].LocalNode(), make([]byte, c.otherSize)); err != nil {
					t.Errorf("a short message waits: %v", err)
				}
			})
		})
	}
}
