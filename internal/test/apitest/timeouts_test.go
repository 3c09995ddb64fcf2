package apitest

import (
	"math"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/internal/testutil/nodetest"
	"github.com/memberlist/memberlist/memberlisttest"
)

// A bulky Delegate has a state of any size, and counts those that it gets.
type bulky struct {
	nodetest.App
	size, merged atomic.Int64
	delay        atomic.Int64  // of LocalState, in seconds
	asked        chan struct{} // gets an element for a call of LocalState, if a test waits
}

func (b *bulky) LocalState(bool) []byte {
	select {
	case b.asked <- struct{}{}:
	default:
	}
	time.Sleep(time.Duration(b.delay.Load()) * time.Second)
	return make([]byte, b.size.Load())
}

func (b *bulky) MergeRemoteState([]byte, bool) { b.merged.Add(1) }

// bytesPerSecond is the speed of the link of startBulky.
const bytesPerSecond = memberlisttest.Mbit / 8

// startBulky starts a and b, each with a state whose copy takes so many seconds.
// Only b begins push/pulls, writes to the log, and has the tweaks.
func (s *virtualCluster) startBulky(seconds int64, tweaks ...func(*memberlist.Config)) (a *bulky, log *nodetest.LogRecorder) {
	a, b, log := &bulky{asked: make(chan struct{})}, new(bulky), new(nodetest.LogRecorder)
	s.start("a", lan, uncompressed, func(c *memberlist.Config) { c.Delegate, c.PushPullInterval = a, 0 })
	s.start("b", append(tweaks, lan, uncompressed, log.Install, func(c *memberlist.Config) { c.Delegate = b })...)
	time.Sleep(10 * time.Second)
	s.SetAll(memberlisttest.Conditions{Bandwidth: 8 * bytesPerSecond})
	a.size.Store(seconds * bytesPerSecond)
	b.size.Store(seconds * bytesPerSecond)
	return a, log
}

// TCPTimeout suffices for the request, but not for the response.
func TestArrivedStateIsMerged(t *testing.T) {
	for name, c := range map[string]struct {
		meanwhile func(*virtualCluster)
		want      int64
	}{
		"the sender stays":    {func(*virtualCluster) {}, 1},
		"the stream is reset": {func(s *virtualCluster) { s.Break("a", "b") }, 1},
		"the sender crashes":  {func(s *virtualCluster) { s.Crash("b") }, 0},
		"the sender crashes just before the timeout": {func(s *virtualCluster) {
			time.Sleep(2870 * time.Millisecond) // the request began 7.1 s ago
			s.Crash("b")
		}, 0},
		"the sender is replaced": {func(s *virtualCluster) {
			s.create("d", lan).Join([]string{s.Addr("c")})
			s.Nodes["b"].Leave(time.Second)
		}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newVirtualCluster(t)
				a, _ := s.startBulky(7)
				s.Join(s.create("c", lan, func(c *memberlist.Config) { c.PushPullInterval = 0 }), "a")
				time.Sleep(time.Minute)
				<-a.asked // b's request has arrived
				a.merged.Store(0)
				time.Sleep(100 * time.Millisecond)
				c.meanwhile(s)
				if time.Sleep(5 * time.Second); a.merged.Load() != c.want {
					t.Errorf("a has merged %d states, want %d", a.merged.Load(), c.want)
				}
			})
		})
	}
}

// The sender restarts and joins before its crash is known.
func TestArrivedStateOfEarlierProcessIsNotMerged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newVirtualCluster(t)
		a, _ := s.startBulky(7)
		<-a.asked // b's request has arrived
		time.Sleep(100 * time.Millisecond)
		a.size.Store(0) // for a quick join
		s.Crash("b")
		time.Sleep(200 * time.Millisecond)
		s.start("b", lan)
		if time.Sleep(5 * time.Second); a.merged.Load() > 0 {
			t.Error("a has merged the state of b's earlier process")
		}
	})
}

// A program without versions keeps the last value that it has heard from the owner.
func TestBrokenPushPullBringsNoOldStateLater(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newVirtualCluster(t)
		var latest atomic.Value
		var breaks atomic.Bool
		keep := func(value []byte) { latest.Store(string(value)) }
		replica := &nodetest.App{Msg: keep, MergeState: func(state []byte, _ bool) { keep(state) }, State: func(bool) []byte {
			if breaks.Swap(false) {
				s.Break("a", "b")
			}
			return nil
		}}
		owner := &nodetest.App{State: func(bool) []byte { return []byte("old") }}
		a := s.start("a", lan, func(c *memberlist.Config) { c.Delegate, c.PushPullInterval = replica, 0 })
		b := s.start("b", lan, func(c *memberlist.Config) { c.Delegate = owner })
		time.Sleep(10 * time.Second)
		for breaks.Store(true); breaks.Load(); {
			time.Sleep(100 * time.Millisecond)
		}
		time.Sleep(100 * time.Millisecond) // for the retry
		if err := b.SendReliable(a.LocalNode(), []byte("new")); err != nil {
			t.Fatal(err)
		}
		if time.Sleep(12 * time.Second); latest.Load() != "new" { // before the next periodic push/pull
			t.Error("the state of the broken push/pull has replaced a newer value")
		}
	})
}

func TestPushPullsThatTimeOutAreAProblem(t *testing.T) {
	for name, cure := range map[string]func(*virtualCluster){
		"the link gets faster":    func(s *virtualCluster) { s.SetAll(memberlisttest.Conditions{}) },
		"the other member leaves": func(s *virtualCluster) { s.Nodes["a"].Leave(time.Second) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newVirtualCluster(t)
				_, log := s.startBulky(6)
				time.Sleep(2 * time.Minute)
				if text := warningOf(s.Nodes["b"], memberlist.CodePushPullTimeout); !strings.Contains(text, "TCPTimeout (10s)") || !strings.Contains(text, "750000 bytes") {
					t.Errorf("the problem is %q, want TCPTimeout and the state's size", text)
				}
				cure(s)
				if time.Sleep(2 * time.Minute); problemCourse(log) != "+push_pull_timeout -push_pull_timeout" {
					t.Errorf("the log has the problems %q", problemCourse(log))
				}
			})
		})
	}
}

// A slow LocalState uses up the time before the dial, or before the response.
func TestSlowLocalStateIsAPushPullTimeout(t *testing.T) {
	longtest.Require(t)
	for name, c := range map[string]struct {
		own, other int64 // the seconds that LocalState takes
		want       string
	}{
		"on this node":        {own: 12, want: "LocalState takes longer than Config.TCPTimeout (10s) on this node"},
		"on the other member": {other: 12, want: "most recently with a"},
		"on both together":    {own: 6, other: 6, want: "most recently with a"},
		"just fast enough":    {own: 9},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s, a, b := newVirtualCluster(t), new(bulky), new(bulky)
				s.start("a", lan, func(c *memberlist.Config) { c.Delegate = a })
				list := s.start("b", lan, func(c *memberlist.Config) { c.Delegate = b })
				time.Sleep(10 * time.Second)
				a.delay.Store(c.other)
				b.delay.Store(c.own)
				time.Sleep(3 * time.Minute)
				if text := warningOf(list, memberlist.CodePushPullTimeout); !strings.Contains(text, c.want) || c.want == "" && text != "" {
					t.Errorf("the problem is %q, want %q", text, c.want)
				}
				a.delay.Store(0)
				b.delay.Store(0)
				time.Sleep(3 * time.Minute)
				if text := warningOf(list, memberlist.CodePushPullTimeout); text != "" {
					t.Errorf("the problem %q has outlasted its cause", text)
				}
			})
		})
	}
}

// The problem would send the user to the state's size, which is fine here.
func TestOtherFailuresAreNoPushPullTimeouts(t *testing.T) {
	longtest.Require(t)
	type pair struct {
		*virtualCluster
		a         *bulky
		lostDials atomic.Int32 // of b
	}
	for name, fault := range map[string]func(*pair){
		"the states just fit":      func(*pair) {},
		"streams are reset":        func(p *pair) { p.SetAll(memberlisttest.Conditions{Latency: time.Millisecond, BreakAfter: 1000}) },
		"a firewall drops streams": func(p *pair) { p.lostDials.Store(math.MaxInt32) },
		"a member hangs in a push/pull": func(p *pair) {
			<-p.a.asked
			p.Pause("a")
		},
		"a partition in a push/pull": func(p *pair) {
			<-p.a.asked
			p.Partition([]string{"a"})
		},
		"one response is too large": func(p *pair) {
			usual := p.a.size.Swap(8 * bytesPerSecond)
			<-p.a.asked
			time.Sleep(time.Second)
			p.a.size.Store(usual)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := &pair{virtualCluster: newVirtualCluster(t)}
				a, log := p.startBulky(4, func(c *memberlist.Config) {
					c.Transport = lossyTransport{c.Transport.(*memberlisttest.Transport), &p.lostDials}
				})
				p.a = a
				fault(p)
				if time.Sleep(3 * time.Minute); strings.Contains(problemCourse(log), memberlist.CodePushPullTimeout) {
					t.Errorf("the log has the problems %q", problemCourse(log))
				}
				p.lostDials.Store(0)
				p.Resume("a")
				time.Sleep(time.Minute) // for a dial in progress
			})
		})
	}
}
