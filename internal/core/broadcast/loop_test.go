package broadcast

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist/internal/core/swim"
	"github.com/memberlist/memberlist/internal/util/task"
	"github.com/memberlist/memberlist/internal/util/telemetry"
)

// testLoop is a Loop in a synctest bubble.
type testLoop struct {
	*Loop
	net   *network
	calls atomic.Int64 // of GetBroadcasts
}

// newTestLoop returns a node with so many other members. Without an application
// it is not started.
func newTestLoop(t *testing.T, others int, get app, changes ...func(*Options)) *testLoop {
	host := Host{Tasks: task.NewGroup(), Calls: task.NewGroup(), Metrics: telemetry.New(nil), AwaitResume: func(<-chan struct{}) {}}
	t.Cleanup(func() { host.Calls.Close(); host.Tasks.Close() })
	l := &testLoop{Loop: NewLoop(host), net: &network{t: t, others: others}}
	if get != nil {
		l.Start(l.net.options(time.Now, changes), func(overhead, limit int) [][]byte {
			l.calls.Add(1)
			return checked(t, get)(overhead, limit)
		})
	}
	return l
}

// asksAfter reports whether an event causes a call of GetBroadcasts at once.
func (l *testLoop) asksAfter(event func()) bool {
	synctest.Wait()
	before := l.calls.Load()
	event()
	synctest.Wait()
	return l.calls.Load() > before
}

func TestWhichEventsCauseASend(t *testing.T) {
	for name, c := range map[string]struct {
		app              app
		notifies         bool
		onlyShared       bool
		received, probed bool
		wantsCarriers    bool
	}{
		"a queue":              {app: queueOf(4).get, probed: true},
		"no queue":             {app: script(), received: true},
		"an endless source":    {app: always("state"), wantsCarriers: true},
		"after PollBroadcasts": {app: queueOf(4).get, notifies: true},
		"only package cluster": {app: script(), onlyShared: true, received: true}, // or each relay would wait for WakeShared
	} {
		synctest.Test(t, func(t *testing.T) {
			l := newTestLoop(t, 5, c.app, func(o *Options) { o.OnlyShared = c.onlyShared })
			if c.notifies {
				l.Polled()
			}
			time.Sleep(10*interval + interval/2)
			if received, probed := l.asksAfter(l.Received), l.asksAfter(l.Probed); received != c.received || probed != c.probed {
				t.Errorf("%s: a send after a message: %v; after a probe: %v", name, received, probed)
			}
			if got := l.WantsCarriers(); got != c.wantsCarriers {
				t.Errorf("%s: pings and acks carry broadcasts: %v", name, got)
			}
			if !l.asksAfter(func() { l.Shared(); time.Sleep(2 * ms) }) || !l.asksAfter(l.Polled) || !l.asksAfter(func() { l.Piggyback(carrier{l.net, 1}) }) {
				t.Errorf("%s: a notification has no effect", name)
			}
		})
	}
}

func TestIdleNodeOfPackageClusterDoesNotPoll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newTestLoop(t, 5, script(), func(o *Options) { o.OnlyShared = true })
		time.Sleep(10 * interval)
		if l.asksAfter(func() { time.Sleep(time.Minute) }) {
			t.Error("the node still polls")
		}
	})
}

func TestQueuedBroadcastIsSentAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := queueOf(4)
		l := newTestLoop(t, 5, q.get)
		time.Sleep(time.Second)
		q.add("a")
		synctest.Wait()
		l.net.wantSent("1:a", "2:a")
		synctest.Sleep(interval / 2)
		l.net.wantSent("1:a", "2:a")
		if l.asksAfter(func() { time.Sleep(time.Hour) }) {
			t.Error("an empty queue is polled")
		}
	})
}

func TestLoneNodePollsWhenAMemberJoins(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newTestLoop(t, 0, script("a"))
		synctest.Sleep(time.Second)
		l.net.others = 1
		if l.asksAfter(func() { time.Sleep(time.Hour) }) {
			t.Error("a lone node has a timer")
		}
		l.asksAfter(func() { l.Joined(); time.Sleep(interval / sendsPerInterval) })
		l.net.wantSent("1:a")
	})
}

func TestLoopWithoutApplication(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newTestLoop(t, 1, nil)
		l.Polled()
		l.Repeat(swim.Repeat{})
		if l.WantsCarriers() {
			t.Error("pings wait for a loop that does not run")
		}
		if p, took := l.flush(); p != (Progress{Done: true}) || took != 0 {
			t.Errorf("Flush returns %+v after %v", p, took)
		}
		l.Start(l.net.options(time.Now, nil), script("", "", "", "", "a"))
		time.Sleep(3 * interval)
		l.net.wantSent("1:a") // the early call of PollBroadcasts has not ended the polls
	})
}

// flush calls Flush with a timeout of a second.
func (l *testLoop) flush() (Progress, time.Duration) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	begun := time.Now()
	return l.Flush(ctx), time.Since(begun)
}
