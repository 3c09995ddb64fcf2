package apitest

import (
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/core/stream"
	"github.com/memberlist/memberlist/internal/testutil/nodetest"
	"github.com/memberlist/memberlist/memberlisttest"
)

func withHostTimeout(c *memberlist.Config) { c.HostTimeout = time.Second }

// dialWith is a transport whose connections pass through something.
type dialWith struct {
	*memberlisttest.Transport
	dial func(inner *memberlisttest.Transport, to memberlist.Address, timeout time.Duration) (net.Conn, error)
}

func (t dialWith) DialAddressTimeout(to memberlist.Address, timeout time.Duration) (net.Conn, error) {
	return t.dial(t.Transport, to, timeout)
}

// behindSidecar accepts a connection that the destination refuses, and closes it.
func behindSidecar(c *memberlist.Config) {
	c.Transport = dialWith{c.Transport.(*memberlisttest.Transport), func(inner *memberlisttest.Transport, to memberlist.Address, timeout time.Duration) (net.Conn, error) {
		if conn, err := inner.DialAddressTimeout(to, timeout); err == nil {
			return conn, nil
		}
		near, far := net.Pipe()
		return near, far.Close()
	}}
}

// withoutRefusals lets a connection time out that the destination would refuse.
func withoutRefusals(c *memberlist.Config) {
	c.Transport = dialWith{c.Transport.(*memberlisttest.Transport), func(inner *memberlisttest.Transport, to memberlist.Address, timeout time.Duration) (net.Conn, error) {
		end := time.Now().Add(timeout)
		if conn, err := inner.DialAddressTimeout(to, timeout); err == nil {
			return conn, nil
		}
		time.Sleep(min(time.Until(end), time.Second))
		return nil, os.ErrDeadlineExceeded
	}}
}

// loggingTo returns a setting that writes the logs of all nodes to w.
func loggingTo(w io.Writer) func(*memberlist.Config) {
	return func(c *memberlist.Config) { c.LogOutput = w }
}

// wantCause checks that all nodes have logged the failure of n1 with a cause, and
// explain it so.
func (c *watchedCluster) wantCause(log *nodetest.SafeBuffer, cause string) {
	c.Helper()
	for name, m := range c.Nodes {
		if text := m.Explain("n1"); !strings.Contains(text, "Probable cause: "+cause+". ") {
			c.Errorf("%s explains: %s", name, text)
		}
	}
	if n := strings.Count(log.String(), fmt.Sprintf("cause=%q", cause)); n != len(c.Nodes) {
		c.Errorf("%d of %d nodes have logged that %s:\n%s", n, len(c.Nodes), cause, log)
	}
}

func TestPulledCableIsKnownAfterHostTimeout(t *testing.T) {
	for _, size := range []int{2, 3, 10} {
		t.Run(fmt.Sprint(size, " members"), func(t *testing.T) {
			var log nodetest.SafeBuffer
			withWatchedCluster(t, size, func(c *watchedCluster) {
				c.Partition([]string{"n1"})
				c.Stop("n1")
				c.wantNoFailureFor(time.Second)
				c.WantComplete(310 * time.Millisecond)
				c.wantCause(&log, "the host is down, or cut off from the network")
				history := c.Nodes["n0"].History("n1")
				if !slices.ContainsFunc(history, func(e memberlist.HistoryEntry) bool { return strings.Contains(e.Detail, "HostTimeout") }) {
					c.Errorf("no entry of the history names HostTimeout: %+v", history)
				}
			}, withHostTimeout, loggingTo(&log))
		})
	}
}

func TestCauseOfACrashOnRealServers(t *testing.T) {
	for name, test := range map[string]struct {
		tweaks []func(*memberlist.Config)
		within time.Duration
	}{
		"sidecar":                 {[]func(*memberlist.Config){behindSidecar}, 800 * time.Millisecond},
		"no refusal":              {[]func(*memberlist.Config){withoutRefusals}, 10 * time.Second},
		"no refusal, HostTimeout": {[]func(*memberlist.Config){withoutRefusals, withHostTimeout}, 1310 * time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			var log nodetest.SafeBuffer
			withWatchedCluster(t, 6, func(c *watchedCluster) {
				c.crash("n1")
				c.WantComplete(test.within)
				c.wantCause(&log, "the process has ended")
			}, append(test.tweaks, loggingTo(&log))...)
		})
	}
}

// The core has the same tests in more variants. These show that streams report
// what it relies on.
func TestHostTimeoutSparesRunningMembers(t *testing.T) {
	stall := func(c *watchedCluster) {
		c.Pause("n1")
		time.Sleep(3 * time.Second)
		c.Resume("n1")
	}
	restart := func(c *watchedCluster) {
		c.Stop("n1")
		time.Sleep(2 * time.Second)
		c.start("n1")
		c.join("n1", "n0")
	}
	for name, test := range map[string]struct {
		path    func(*memberlist.Config)
		trouble func(*watchedCluster)
	}{
		"stall":                   {func(*memberlist.Config) {}, stall},
		"stall behind a proxy":    {behindSidecar, func(c *watchedCluster) { c.reset("n1"); stall(c) }},
		"restart behind a proxy":  {behindSidecar, restart},
		"restart without refusal": {withoutRefusals, restart},
		"restart of a sidecar": {behindSidecar, func(c *watchedCluster) {
			c.setLinks("n1", memberlisttest.Conditions{Latency: nearby.Latency, Refuse: 1})
			c.reset("n1")
			time.Sleep(5 * time.Second)
		}},
		"limit of connections": {func(*memberlist.Config) {}, func(c *watchedCluster) {
			slots := &nodetest.Streams(c.Nodes["n1"]).StreamSlots
			for slots.Len() < stream.MaxStreams {
				p := stream.NewProgress(nil)
				p.Complete() // so that it is not evicted
				slots.Enter(p)
			}
			c.reset("n1")
			time.Sleep(5 * time.Second)
		}},
	} {
		for _, size := range []int{2, 5} {
			t.Run(fmt.Sprintf("%s/%d members", name, size), func(t *testing.T) {
				withWatchedCluster(t, size, func(c *watchedCluster) {
					test.trouble(c)
					c.SetAll(nearby)
					c.wantNoFailureFor(10 * time.Second)
				}, withHostTimeout, test.path)
			})
		}
	}
}

// Without a witness, the sidecar or the firewall of the node itself may be what
// closes the connections.
func TestTwoMembersBehindSidecars(t *testing.T) {
	for _, timeout := range []time.Duration{0, time.Second} {
		var log nodetest.SafeBuffer
		withWatchedCluster(t, 2, func(c *watchedCluster) {
			c.setLinks("n1", memberlisttest.Conditions{Refuse: 1, Loss: 0.999999}) // a Loss of 1 would hold the refusal back
			c.reset("n1")
			time.Sleep(time.Second)
			c.SetAll(nearby)
			c.wantNoFailureFor(10 * time.Second)

			c.crash("n1")
			c.WantComplete(3500 * time.Millisecond)
			c.wantCause(&log, "the process has ended")
		}, behindSidecar, loggingTo(&log), func(c *memberlist.Config) { c.HostTimeout = timeout })
	}
}

// For some of the names, both watchers are among those that crash.
func TestShutdownAmongManyCrashes(t *testing.T) {
	names := []string{"n2", "n3", "n4", "n5", "n6", "n7"}
	for i, restarts := range names {
		withWatchedCluster(t, 8, func(c *watchedCluster) {
			c.Stop(restarts)
			time.Sleep(10 * time.Millisecond)
			c.crash(slices.Delete(slices.Clone(names), i, i+1)...)
			time.Sleep(time.Second)
			c.start(restarts)
			c.join(restarts, "n0")
			if all := c.takeFailures(); strings.Contains(all, restarts+" at") || strings.Count(all, " at n0") != len(names)-1 {
				c.Errorf("%s has restarted; declared dead: %s", restarts, all)
			}
		})
	}
}

func TestHostTimeoutThatCannotWork(t *testing.T) {
	for want, tweak := range map[string]func(*memberlist.Config){
		"the minimum is 100ms":           func(c *memberlist.Config) { c.HostTimeout = 99 * time.Millisecond },
		"1ns, but the minimum is 100ms":  func(c *memberlist.Config) { c.HostTimeout = 1 },
		"with DisableFastCrashDetection": func(c *memberlist.Config) { c.DisableFastCrashDetection = true },
		"with DisableTcpPings":           func(c *memberlist.Config) { c.DisableTcpPings = true },
		"with ProbeByStream":             func(c *memberlist.Config) { c.ProbeByStream = true },
		"with a ProbeInterval of 0":      func(c *memberlist.Config) { c.ProbeInterval = 0 },
		"with a custom Transport":        nodetest.TrustedTransport,
	} {
		nodetest.InVirtualTime(t, func(t *testing.T, env *nodetest.Env) {
			var log nodetest.SafeBuffer
			conf := env.Config("a")
			conf.HostTimeout, conf.Logger, conf.LogOutput = time.Second, nil, &log
			tweak(conf)
			if err := memberlist.Validate(conf); !strings.Contains(fmt.Sprint(err), want) {
				t.Errorf("Validate returns %v, want %q", err, want)
			}
			m, err := memberlist.Create(conf)
			if err == nil {
				m.Shutdown() // completes the log
			}
			if got := fmt.Sprint(err, &log); !strings.Contains(got, want) || (err != nil) != strings.Contains(want, "minimum") {
				t.Errorf("Create returns and logs %s, want %q", got, want)
			}
		})
	}
}
