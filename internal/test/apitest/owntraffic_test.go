package apitest

// This file checks that a node does not take its own traffic, or a stranger's ack,
// for contact with its cluster.

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/discover"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/internal/testutil/nodetest"
	"github.com/memberlist/memberlist/internal/testutil/testbed"
	"github.com/memberlist/memberlist/memberlisttest"
)

// ownAlias leads each node to itself, as a host name that resolves to 127.0.1.1 does.
const ownAlias = "198.51.100.1:7946"

// An aliasedTransport redirects ownAlias to its own address.
type aliasedTransport struct {
	*memberlisttest.Transport
	own string
}

func (t aliasedTransport) redirect(to memberlist.Address) memberlist.Address {
	if to.Addr == ownAlias {
		to.Addr = t.own
	}
	return to
}

func (t aliasedTransport) DialAddressTimeout(to memberlist.Address, timeout time.Duration) (net.Conn, error) {
	return t.Transport.DialAddressTimeout(t.redirect(to), timeout)
}

func (t aliasedTransport) WriteToAddress(b []byte, to memberlist.Address) (time.Time, error) {
	return t.Transport.WriteToAddress(b, t.redirect(to))
}

// A sendingCall is a public call that sends something to a node.
type sendingCall func(m *memberlist.Memberlist, to *memberlist.Node) error

// sendingCalls lacks only the variants with a context, and the deprecated synonyms.
var sendingCalls = map[string]sendingCall{
	"Join": func(m *memberlist.Memberlist, to *memberlist.Node) error {
		return nodetest.ErrorOf(m.Join([]string{to.Address()}))
	},
	"JoinMissing": func(m *memberlist.Memberlist, to *memberlist.Node) error {
		return nodetest.ErrorOf(m.JoinMissing(context.Background(), []string{to.Address()}))
	},
	"discover.Run": func(m *memberlist.Memberlist, to *memberlist.Node) error {
		ctx, cancel := context.WithTimeout(context.Background(), 100*time.Millisecond)
		defer cancel()
		if err := discover.Run(ctx, m, discover.Static(to.Address())); err != context.DeadlineExceeded {
			return err
		}
		return nil
	},
	"Ping": func(m *memberlist.Memberlist, to *memberlist.Node) error {
		return nodetest.ErrorOf(m.Ping(to.Name, net.UDPAddrFromAddrPort(netip.MustParseAddrPort(to.Address()))))
	},
	"SendBestEffort": func(m *memberlist.Memberlist, to *memberlist.Node) error {
		return m.SendBestEffort(to, []byte("message"))
	},
	"SendToAddress": func(m *memberlist.Memberlist, to *memberlist.Node) error {
		return m.SendToAddress(to.FullAddress(), []byte("message"))
	},
	"SendReliable": func(m *memberlist.Memberlist, to *memberlist.Node) error {
		return m.SendReliable(to, []byte("message"))
	},
	"MembersOf": func(m *memberlist.Memberlist, to *memberlist.Node) error {
		return nodetest.ErrorOf(m.MembersOf(context.Background(), to))
	},
	"FetchMembers": func(m *memberlist.Memberlist, to *memberlist.Node) error {
		return nodetest.ErrorOf(memberlist.FetchMembers(context.Background(), nodetest.Conf(m), to.Address()))
	},
}

// A survivor is the node a, whose program repeats a call.
type survivor struct {
	*testbed.Bed
	t     *testing.T
	node  *memberlist.Memberlist
	queue memberlist.TransmitLimitedQueue
	log   nodetest.SafeBuffer
	call  func()
}

func newSurvivor(t *testing.T, call sendingCall, target string) *survivor {
	s := &survivor{Bed: testbed.New(t), t: t}
	s.SetAll(memberlisttest.Conditions{Latency: time.Millisecond})
	s.node = s.Create(s.LANConfig("a"), func(c *memberlist.Config) {
		c.Transport = aliasedTransport{c.Transport.(*memberlisttest.Transport), s.Addr("a")}
		c.Delegate, c.LogOutput = &nodetest.App{Broadcasts: s.queue.GetBroadcasts}, &s.log
	})
	to := s.node.LocalNode()
	switch target {
	case "an alias":
		to = nodetest.NodeAt(ownAlias, "a")
	case "a stranger":
		to = s.Create(s.LANConfig("stranger"), func(c *memberlist.Config) { c.PushPullInterval = 0 }).LocalNode()
		time.Sleep(time.Second)
	}
	s.call = func() {
		if err := call(s.node, to); err != nil {
			t.Errorf("the call fails: %v", err)
		}
	}
	return s
}

// addMembers starts a cluster, and waits until the gossip about the joins has ended.
func (s *survivor) addMembers(hosts ...string) {
	for _, host := range hosts {
		s.Join(s.Create(s.LANConfig(host)), "a")
	}
	time.Sleep(30 * time.Second)
}

// repeatFor repeats the call every two seconds, and returns after the time d.
func (s *survivor) repeatFor(d time.Duration) {
	var calls sync.WaitGroup
	for ; d > 0; d -= 2 * time.Second {
		calls.Go(s.call)
		time.Sleep(min(d, 2*time.Second))
	}
	calls.Wait()
}

func (s *survivor) wantReadyAlone() {
	s.repeatFor(11 * time.Second)
	if err := s.node.CheckReady(); err != nil {
		s.t.Errorf("the first node is not ready: %v", err)
	}
}

func (s *survivor) wantLostHostsNoticed() {
	s.addMembers("b", "c", "d")
	s.Partition([]string{"b", "c", "d"})
	s.repeatFor(45 * time.Second) // hashicorp/memberlist takes up to 44 s
	if listed := testbed.Listed(s.node); len(listed) > 1 {
		s.t.Errorf("the survivor still lists %v", listed)
	}
	if problems := s.node.Problems(); !slices.ContainsFunc(problems, func(p memberlist.Problem) bool { return p.Code == memberlist.CodeCutOff }) {
		s.t.Errorf("the survivor does not report that it is cut off: %v", problems)
	}
}

func (s *survivor) wantLeaveToWarn() {
	s.addMembers("b")
	s.Stop("b")
	s.queue.QueueBroadcast(lastWords("write"))
	time.Sleep(time.Second)
	s.call()
	if err := s.node.Leave(5 * time.Second); err != nil || !strings.Contains(s.log.String(), "may be lost") {
		s.t.Errorf("Leave returns %v, want nil and a warning:\n%s", err, &s.log)
	}
}

func TestOwnTrafficShowsNoContact(t *testing.T) {
	longtest.Require(t)
	promises := map[string]func(*survivor){
		"readiness":  (*survivor).wantReadyAlone,
		"lost hosts": (*survivor).wantLostHostsNoticed,
		"Leave":      (*survivor).wantLeaveToWarn,
	}
	for name, call := range sendingCalls {
		targets := []string{"itself", "an alias"}
		if name == "Ping" {
			targets = append(targets, "a stranger")
		}
		for _, target := range targets {
			for promise, check := range promises {
				t.Run(name+"/"+target+"/"+promise, func(t *testing.T) {
					synctest.Test(t, func(t *testing.T) { check(newSurvivor(t, call, target)) })
				})
			}
		}
	}
}
