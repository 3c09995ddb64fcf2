package join

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist/internal/core/readiness"
)

var errNoProcess = &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}

func strict(o *Options) { o.Strict = true }

// nameServer has the addresses of host names. Tests may change them.
type nameServer struct{ sync.Map }

func (d *nameServer) set(host string, addrs ...string) {
	var parsed []netip.Addr
	for _, addr := range addrs {
		parsed = append(parsed, netip.MustParseAddr(addr))
	}
	d.Store(host, parsed)
}

func (d *nameServer) install(o *Options) {
	o.Resolver.System = func(_ context.Context, _, host string) ([]netip.Addr, error) {
		if addrs, ok := d.Load(host); ok {
			return addrs.([]netip.Addr), nil
		}
		return nil, &net.DNSError{Err: "no such host", Name: host, IsNotFound: true}
	}
}

// withStrictJoiner is withJoiner for a node with StrictBootstrap. "own" is its name.
func withStrictJoiner(t *testing.T, f func(*Joiner, *fakeNode, *nameServer)) {
	dns := new(nameServer)
	dns.set("own", self.Addr().String())
	withOptions(t, func(o *Options) { strict(o); dns.install(o) }, func(j *Joiner, n *fakeNode) {
		n.change(j, func() { n.status.NeedsState = true })
		f(j, n, dns)
	})
}

func wantStateAfter(t *testing.T, j *Joiner, d time.Duration, want string) {
	t.Helper()
	if got := stateAfter(j, d); !strings.Contains(got, want) {
		t.Errorf("after %v: %q, want %q", d, got, want)
	}
}

func TestSeedsOfCallsAddUpForAMinute(t *testing.T) {
	withStrictJoiner(t, func(j *Joiner, n *fakeNode, _ *nameServer) {
		n.answerJoin(j, errNoAnswer, seedAt.String())
		time.Sleep(readiness.FirstInDoubt - time.Second)
		n.answerJoin(j, errNoAnswer, "own")
		poll(j, "own")
		wantStateAfter(t, j, time.Hour, "waits for an answer from the seeds "+seedAt.String())
		n.answerJoin(j, errNoAnswer, "own")
		wantStateAfter(t, j, readiness.FirstAfter, ready)
	})
}

func TestReasonNamesCureForSeedOfEarlierCall(t *testing.T) {
	for _, old := range []string{seedAt.String(), "unknown"} {
		withStrictJoiner(t, func(j *Joiner, n *fakeNode, _ *nameServer) {
			n.answerJoin(j, errNoAnswer, old, "own")
			if reason := stateAfter(j, 20*time.Second); strings.Contains(reason, "discover.Run") {
				t.Errorf("after the first call: %s", reason)
			}
			n.answerJoin(j, errNoAnswer, "own")
			wantStateAfter(t, j, time.Hour, "discover.Run")
		})
	}
}

func TestLinkLocalAddressesOfNames(t *testing.T) {
	for _, test := range []struct{ self, addrs, want string }{
		{"10.0.0.1:9", "10.0.0.1 fe80::1 fe80::2", ready},
		{"10.0.0.1:9", "fe80::2", "waits for an answer from the seeds [fe80::2]:9"},
		{"[fe80::1]:9", "10.0.0.1 fe80::1", ready},
	} {
		withStrictJoiner(t, func(j *Joiner, n *fakeNode, dns *nameServer) {
			n.change(j, func() { n.status.Self = netip.MustParseAddrPort(test.self) })
			dns.set("seed", strings.Fields(test.addrs)...)
			poll(j, "seed")
			wantStateAfter(t, j, 2*time.Minute, test.want)
		})
	}
}

func TestSourceReplacesItsSeeds(t *testing.T) {
	withStrictJoiner(t, func(j *Joiner, n *fakeNode, _ *nameServer) {
		n.set(func() { n.answer = errNoAnswer })
		dropsAt := time.Now().Add(20 * time.Second)
		j.Poll(context.Background(), func(context.Context) ([]string, error) {
			if time.Now().Before(dropsAt) {
				return []string{"own", seedAt.String()}, nil
			}
			return []string{"own"}, nil
		})
		wantStateAfter(t, j, 20*time.Second, "waits for an answer")
		wantStateAfter(t, j, 35*time.Second, ready)
	})
}

func TestSeedsOutlastTheirSource(t *testing.T) {
	withStrictJoiner(t, func(j *Joiner, n *fakeNode, _ *nameServer) {
		n.set(func() { n.answer = errNoAnswer })
		polling := j.Poll(context.Background(), func(context.Context) ([]string, error) { return []string{"own", seedAt.String()}, nil })
		time.Sleep(5 * time.Second)
		polling.Remove()
		wantStateAfter(t, j, time.Hour, "waits for an answer")
	})
}

func TestLeaveForgetsSeedsOfCalls(t *testing.T) {
	withStrictJoiner(t, func(j *Joiner, n *fakeNode, _ *nameServer) {
		n.answerJoin(j, errNoAnswer, seedAt.String())
		n.change(j, func() { n.status.Left = true })
		n.change(j, func() { n.status.Left = false })
		wantStateAfter(t, j, readiness.FirstAfter, ready)
	})
}

func TestStrictNodeLooksUpSeedsOfJoinAgain(t *testing.T) {
	t.Run("a name resolves late", func(t *testing.T) {
		withStrictJoiner(t, func(j *Joiner, n *fakeNode, dns *nameServer) {
			n.answerJoin(j, nil, "own", "late")
			wantStateAfter(t, j, 3*time.Second, "cannot use the seeds late")
			dns.set("late", self.Addr().String())
			wantStateAfter(t, j, 10*time.Second+readiness.FirstAfter, ready)
		})
	})
	t.Run("an answer was outdated", func(t *testing.T) {
		withStrictJoiner(t, func(j *Joiner, n *fakeNode, dns *nameServer) {
			dns.set("moved", "10.0.0.99")
			n.answerJoin(j, nil, "own", "moved")
			dns.set("moved", self.Addr().String())
			wantStateAfter(t, j, time.Minute, ready)
		})
	})
	t.Run("a failed retry keeps the addresses", func(t *testing.T) {
		withStrictJoiner(t, func(j *Joiner, n *fakeNode, dns *nameServer) {
			dns.set("other", "10.0.0.99")
			n.answerJoin(j, nil, "own", "other")
			dns.Delete("other")
			wantStateAfter(t, j, time.Hour, "waits for an answer from the seeds 10.0.0.99")
		})
	})
	t.Run("not without the setting", func(t *testing.T) {
		withJoiner(t, func(j *Joiner, n *fakeNode) {
			n.answerJoin(j, errNoAnswer, "some", "unknown")
			n.joinsDuring(0)
			if joins := n.joinsDuring(time.Hour); len(joins) > 0 {
				t.Errorf("%d joins behind the back of the user", len(joins))
			}
		})
	})
}

func TestOthersDoNotWaitForRetriedLookups(t *testing.T) {
	withOptions(t, strict, func(j *Joiner, n *fakeNode) {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		j.Attempt(ctx, j.Node, All, []string{"hangs"})
		time.Sleep(5 * time.Second)
		var lookups int
		if n.set(func() { lookups = n.lookups }); j.Answer().Holding != readiness.Lacks || lookups < 2 {
			t.Errorf("the node answers %v after %d lookups", j.Answer(), lookups)
		}
	})
}

func TestOwnNameOnDebian(t *testing.T) {
	for _, test := range []struct {
		text, addr string
		reply      reply
		want       string
	}{
		{"own", "127.0.1.1:9", noProcess, "10.0.0.1:9"},
		{"own:10", "127.0.1.1:10", noProcess, "10.0.0.1:10"}, // another process on this host
		{"own", "127.0.1.1:9", nodeRuns, "127.0.1.1:9"},      // the advertised address may be behind NAT
		{"proxy", "127.0.0.1:9", noProcess, "127.0.0.1:9"},
		{"127.0.1.1", "127.0.1.1:9", noProcess, "127.0.1.1:9"},
	} {
		s, addr := seed{text: test.text}, netip.MustParseAddrPort(test.addr)
		s.noteLookup("", []netip.AddrPort{addr}, nil)
		s.noteReply(addr, test.reply)
		if got := s.describe(self.Addr()).Addrs; len(got) != 1 || got[0].String() != test.want {
			t.Errorf("%+v: the addresses are %v", test, got)
		}
	}
}

func TestTableDoesNotGrow(t *testing.T) {
	withJoiner(t, func(j *Joiner, n *fakeNode) {
		n.answerJoin(j, nil, "some")
		j.Reached()
		for i := range 100 {
			addr := netip.AddrPortFrom(seedAt.Addr(), uint16(100+i))
			j.Attempt(context.Background(), j.Node, Missing, []string{addr.String()})
			j.Departed(addr, true)
		}
		j.change(func() {
			if given, remembered := j.given(), j.remembered.seeds.list; len(given) > 0 || len(remembered) != 1 || len(remembered[0].replies) > 1 {
				t.Errorf("a ready node keeps the seeds %v and %v", textsOf(given), textsOf(remembered))
			}
		})
	})
}

func TestUnheardSeeds(t *testing.T) {
	const silentV6 = "fd00::7"
	nothing := func(*Joiner, *fakeNode, *nameServer) {}
	for _, test := range []struct {
		name          string
		addrs         []string // of the seed
		answer        error    // at seedAt
		then          func(*Joiner, *fakeNode, *nameServer)
		before, after string
	}{
		{"silent", []string{"10.0.0.7"}, errNoAnswer, nothing, "[10.0.0.7:9]", "[10.0.0.7:9]"},
		{"no process", []string{"10.0.0.7"}, errNoProcess, nothing, "[]", "[]"},
		{"silent only later", []string{"10.0.0.7"}, errNoProcess, func(_ *Joiner, n *fakeNode, _ *nameServer) {
			n.set(func() { n.answer = errNoAnswer })
		}, "[]", "[]"},
		{"it answers once", []string{"10.0.0.7"}, errNoAnswer, func(_ *Joiner, n *fakeNode, _ *nameServer) {
			n.set(func() { n.answer = errNoProcess })
			time.Sleep(time.Minute)
			n.set(func() { n.answer = errNoAnswer })
		}, "[10.0.0.7:9]", "[]"},
		{"it is no seed any more", []string{"10.0.0.7"}, errNoAnswer, func(_ *Joiner, _ *fakeNode, dns *nameServer) {
			dns.set("seed", "10.0.0.8")
		}, "[10.0.0.7:9]", "[]"},
		{"a node runs in one family", []string{"10.0.0.1", silentV6}, nil, nothing, "[]", "[]"},
		{"a node has run in one family", []string{"10.0.0.7", silentV6}, errNoProcess, func(j *Joiner, n *fakeNode, _ *nameServer) {
			j.Departed(seedAt, true)
		}, "[[fd00::7]:9]", "[]"},
	} {
		dns := new(nameServer)
		dns.set("seed", test.addrs...)
		withOptions(t, dns.install, func(j *Joiner, n *fakeNode) {
			n.set(func() { n.answer = test.answer })
			poll(j, "seed")
			time.Sleep(readiness.FirstAfter + time.Second)
			before := fmt.Sprint(j.Unheard().Seeds)
			test.then(j, n, dns)
			time.Sleep(time.Hour)
			if after := fmt.Sprint(j.Unheard().Seeds); before != test.before || after != test.after {
				t.Errorf("%s: %s and then %s, want %s and %s", test.name, before, after, test.before, test.after)
			}
		})
	}
}

func TestUnheardSource(t *testing.T) {
	withJoiner(t, func(j *Joiner, _ *fakeNode) {
		worksAt := time.Now().Add(time.Minute)
		j.Poll(context.Background(), func(context.Context) ([]string, error) {
			if time.Now().Before(worksAt) {
				return nil, errNoAnswer
			}
			return nil, nil
		})
		time.Sleep(time.Minute)
		before := j.Unheard().Source
		time.Sleep(time.Minute)
		if after := j.Unheard().Source; !errors.Is(before, errNoAnswer) || after != nil {
			t.Errorf("%v while the source fails, and %v afterwards", before, after)
		}
	})
}

// slowNode is a fakeNode whose push/pulls take a while.
type slowNode struct {
	Node
	takes time.Duration
	begin func(Peer)
}

func (n slowNode) PushPull(ctx context.Context, mode Mode, with Peer) (bool, error) {
	n.begin(with)
	time.Sleep(n.takes)
	return n.Node.PushPull(ctx, mode, with)
}

func TestOwnFamilyHasHeadStart(t *testing.T) {
	const v4, v6 = "10.0.0.7:9", "[fd00::7]:9"
	for _, test := range []struct {
		name  string
		self  string
		seeds []string
		takes time.Duration
		want  []string
	}{
		{"IPv4", "10.0.0.1:9", []string{v6, v4}, time.Millisecond, []string{"0s " + v4, "1ms " + v6}},
		{"IPv6", "[fd00::1]:9", []string{v4, v6}, time.Millisecond, []string{"0s " + v6, "1ms " + v4}},
		{"the own family is dead", "10.0.0.1:9", []string{v4, v6}, 10 * time.Second, []string{"0s " + v4, "250ms " + v6}},
		{"no seed has the own family", "10.0.0.1:9", []string{v6}, time.Second, []string{"0s " + v6}},
	} {
		var mu sync.Mutex
		var begun time.Time
		var got []string
		record := func(p Peer) {
			mu.Lock()
			defer mu.Unlock()
			got = append(got, fmt.Sprint(time.Since(begun), " ", p.Addr))
		}
		withOptions(t, func(o *Options) { o.Node = slowNode{o.Node, test.takes, record} }, func(j *Joiner, n *fakeNode) {
			n.change(j, func() { n.status.Self = netip.MustParseAddrPort(test.self) })
			begun = time.Now()
			j.Attempt(context.Background(), j.Node, All, test.seeds)
			if slices.Sort(got); !slices.Equal(got, test.want) {
				t.Errorf("%s: the joins begin at %v, want %v", test.name, got, test.want)
			}
		})
	}
}

func TestHeadStartLeavesTimeForOtherFamily(t *testing.T) {
	ctx, cancel := context.WithTimeout(context.Background(), headStart)
	defer cancel()
	if lead := newFamilies(ctx, self.Addr(), nil).lead; lead > headStart/2 {
		t.Errorf("the own family has %v of %v", lead, headStart)
	}
}

func TestHeadStartLastsWhileStateMoves(t *testing.T) {
	for _, test := range []struct{ moves, timeout, want time.Duration }{
		{0, time.Hour, headStart},
		{time.Millisecond, time.Hour, headStart + stallTime},
		{time.Millisecond, time.Second, time.Second / 2},
		{time.Minute, time.Hour, time.Minute + headStart + stallTime},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), test.timeout)
			defer cancel()
			begun := time.Now()
			moved := func(netip.Addr) int64 { return int64(min(time.Since(begun), test.moves)) }
			if newFamilies(ctx, self.Addr(), moved).awaitHeadStart(); time.Since(begun) != test.want {
				t.Errorf("bytes move for %v of %v: the other family waits %v, want %v", test.moves, test.timeout, time.Since(begun), test.want)
			}
		})
	}
}
