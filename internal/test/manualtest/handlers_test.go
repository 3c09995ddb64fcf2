package manualtest

// This file plays the hazards of early events in docs/migration.md, each with the
// program that it harms and with the guide's fix. Those of Raft are in module dev.

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/testutil/nodetest"
	"github.com/memberlist/memberlist/internal/testutil/testbed"
	"github.com/memberlist/memberlist/memberlisttest"
)

// In a trio, the member a has event handlers, b only runs, and c starts and stops.
type trio struct {
	*testbed.Bed
	withSetting bool // DisableFastCrashDetection
}

// withHandlers calls f when a and b run. The handlers get the events about c.
func withHandlers(t *testing.T, withSetting bool, join, leave func(), f func(*trio)) {
	forC := func(handler func()) func(*memberlist.Node) {
		return func(n *memberlist.Node) {
			if n.Name == "c" {
				handler()
			}
		}
	}
	synctest.Test(t, func(t *testing.T) {
		p := &trio{testbed.New(t), withSetting}
		p.SetAll(memberlisttest.Conditions{Latency: 250 * time.Microsecond})
		p.start("a", "a", func(conf *memberlist.Config) { conf.Events = &nodetest.App{Join: forC(join), Leave: forC(leave)} })
		p.start("b", "b")
		f(p)
	})
}

// start starts a member on a host. Each joins its predecessor, so a learns of c by gossip.
func (p *trio) start(host, name string, tweaks ...func(*memberlist.Config)) {
	conf := p.LANConfig(host)
	conf.DisableFastCrashDetection = p.withSetting
	list := p.Create(conf, append(tweaks, func(conf *memberlist.Config) { conf.Name = name })...)
	p.Join(list, map[string]string{"a": "a", "b": "a", "c": "b"}[name])
}

// restart runs c for a while, and restarts it on a host two seconds after stop.
func (p *trio) restart(stop func(), host string) {
	p.start("c", "c")
	time.Sleep(5 * time.Second)
	stop()
	time.Sleep(2 * time.Second)
	p.start(host, "c")
	time.Sleep(time.Minute)
}

func (p *trio) crash() {
	p.Crash("c")
	p.Stop("c")
}

// A tunnel belongs to a member, and is closed when that has been gone for the delay.
type tunnel struct {
	delay  time.Duration
	timer  *time.Timer
	closed atomic.Bool
}

func (s *tunnel) join() {
	if s.timer != nil {
		s.timer.Stop()
	}
}

func (s *tunnel) leave() { s.timer = time.AfterFunc(s.delay, func() { s.closed.Store(true) }) }

func TestTunnelAcrossAQuickRestart(t *testing.T) {
	for name, c := range map[string]struct {
		delay                            time.Duration
		withSetting, shutsDown, isClosed bool
	}{
		"unchanged":        {isClosed: true},
		"with a timer":     {delay: 5 * time.Second},
		"with the setting": {withSetting: true},
		"with Shutdown":    {shutsDown: true},
	} {
		t.Run(name, func(t *testing.T) {
			s := &tunnel{delay: c.delay}
			withHandlers(t, c.withSetting, s.join, s.leave, func(p *trio) {
				stop := p.crash
				if c.shutsDown {
					stop = func() { p.Stop("c") }
				}
				p.restart(stop, "c")
				if got := s.closed.Load(); got != c.isClosed {
					t.Errorf("after the restart, the tunnel is closed: %v", got)
				}
				p.crash()
				time.Sleep(time.Minute)
				if !s.closed.Load() {
					t.Error("the tunnel of a member that stays away is open")
				}
			})
		})
	}
}

func TestConnectingToANewMember(t *testing.T) {
	for name, c := range map[string]struct{ opensFirst, withSetting, isRefused bool }{
		"unchanged":          {isRefused: true},
		"with the setting":   {withSetting: true, isRefused: true},
		"port before Create": {opensFirst: true},
	} {
		t.Run(name, func(t *testing.T) {
			var open, refused atomic.Bool
			withHandlers(t, c.withSetting, func() { refused.Store(!open.Load()) }, func() {}, func(p *trio) {
				time.Sleep(5 * time.Second)
				open.Store(c.opensFirst)
				p.start("c", "c")
				time.Sleep(10 * time.Millisecond) // the rest of its start
				open.Store(true)
				p.WantComplete(time.Second)
				if got := refused.Load(); got != c.isRefused {
					t.Errorf("the connection is refused: %v", got)
				}
			})
		})
	}
}

// The handlers add and remove a route to c. A removal takes longer than an addition.
func TestHandlersAcrossARestartAtANewAddress(t *testing.T) {
	for name, c := range map[string]struct{ inOrder, withSetting, hasRoute bool }{
		"unchanged":        {},
		"with the setting": {withSetting: true},
		"in order":         {inOrder: true, hasRoute: true},
	} {
		t.Run(name, func(t *testing.T) {
			var route atomic.Bool
			handler := func(takes time.Duration, exists bool) func() {
				apply := func() {
					time.Sleep(takes)
					route.Store(exists)
				}
				if c.inOrder {
					return apply
				}
				return func() { go apply() }
			}
			withHandlers(t, c.withSetting, handler(0, true), handler(time.Millisecond, false), func(p *trio) {
				p.restart(func() { p.Stop("c") }, "elsewhere")
				if got := route.Load(); got != c.hasRoute {
					t.Errorf("the running member has a route: %v", got)
				}
			})
		})
	}
}
