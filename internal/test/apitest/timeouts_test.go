package apitest

import (
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/testutil/nodetest"
	"github.com/memberlist/memberlist/memberlisttest"
)

// A bulky Delegate has a state of any size, and counts those that it gets.
type bulky struct {
	nodetest.App
	size, merged atomic.Int64
	asked        chan struct{} // gets an element for a call of LocalState, if a test waits
}

func (b *bulky) LocalState(bool) []byte {
	select {
	case b.asked <- struct{}{}:
	default:
	}
	return make([]byte, b.size.Load())
}

func (b *bulky) MergeRemoteState([]byte, bool) { b.merged.Add(1) }

// bytesPerSecond is the speed of the link of startBulky.
const bytesPerSecond = memberlisttest.Mbit / 8

// startBulky starts a and b, each with a state whose copy takes so many seconds.
// Only b begins push/pulls, and writes to the log.
func (s *virtualCluster) startBulky(seconds int64) (a *bulky, log *nodetest.LogRecorder) {
	a, b, log := &bulky{asked: make(chan struct{})}, new(bulky), new(nodetest.LogRecorder)
	s.start("a", lan, uncompressed, func(c *memberlist.Config) { c.Delegate, c.PushPullInterval = a, 0 })
	s.start("b", lan, uncompressed, func(c *memberlist.Config) {
		c.Delegate = b
		log.Install(c)
	})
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

func TestOtherFailuresAreNoPushPullTimeouts(t *testing.T) {
	for name, fault := range map[string]func(*virtualCluster){
		"the states just fit": func(*virtualCluster) {},
		"a member hangs":      func(s *virtualCluster) { s.Pause("a") },
		"a partition":         func(s *virtualCluster) { s.Partition([]string{"a"}) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newVirtualCluster(t)
				_, log := s.startBulky(4)
				fault(s)
				if time.Sleep(3 * time.Minute); strings.Contains(problemCourse(log), memberlist.CodePushPullTimeout) {
					t.Errorf("the log has the problems %q", problemCourse(log))
				}
				s.Resume("a")
			})
		})
	}
}
