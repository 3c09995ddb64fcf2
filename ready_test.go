package memberlist_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	. "github.com/memberlist/memberlist"
	. "github.com/memberlist/memberlist/internal/testutil/nodetest"
)

// waitReady returns the result of WaitReady with a timeout.
func waitReady(m *Memberlist, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	return m.WaitReady(ctx)
}

func keyOf(b byte) func(*Config) {
	return func(c *Config) { c.SecretKey = bytes.Repeat([]byte{b}, 16) }
}

func labelOf(label string) func(*Config) { return func(c *Config) { c.Label = label } }

// deadProxy makes all streams go to a proxy whose destination does not run. It
// closes each connection after a delay.
func deadProxy(delay time.Duration) func(Address, time.Duration) (net.Conn, bool, error) {
	return func(Address, time.Duration) (net.Conn, bool, error) {
		ours, theirs := net.Pipe()
		theirs.SetDeadline(time.Now().Add(delay))
		go func() {
			defer theirs.Close()
			io.Copy(io.Discard, theirs)
		}()
		return ours, true, nil
	}
}

func TestRefusedNodeIsNotReady(t *testing.T) {
	plain := func(*Config) {}
	veto := (&App{Merge: func([]*Node) error { return errors.New("no") }}).Install
	for name, c := range map[string]struct{ seed, node func(*Config) }{
		"other key": {keyOf(1), keyOf(2)}, "no key": {keyOf(1), plain}, "seed has no key": {plain, keyOf(1)},
		"other label": {labelOf("x"), labelOf("y")}, "no label": {labelOf("x"), plain},
		"version": {delegateVersion(1), delegateVersion(2)}, "veto of the seed": {veto, plain}, "own veto": {plain, veto},
	} {
		InVirtualTime(t, func(t *testing.T, env *Env) {
			seed, m := env.Create("seed", NoTimers, c.seed), env.Create("m", NoTimers, c.node)
			m.JoinMissing(t.Context(), []string{seed.LocalNode().Address(), m.LocalNode().Address()})
			time.Sleep(5 * time.Minute)
			if err := waitReady(m, time.Second); !errors.Is(err, ErrRefused) || !errors.Is(err, context.DeadlineExceeded) || m.Stats().Ready {
				t.Errorf("%s: %v", name, err)
			}
			if err := waitReady(seed, time.Second); err != nil {
				t.Errorf("%s: the seed: %v", name, err)
			}
			seed.Shutdown()
			m.JoinMissing(t.Context(), []string{seed.LocalNode().Address()})
			if err := waitReady(m, time.Second); err != nil {
				t.Errorf("%s: after the end of the seed: %v", name, err)
			}
		})
	}
}

// A rolling update starts two processes with a wrong key beside three old ones.
// They must not become ready by joining each other. A later process with the
// right key must be ready although they refuse it.
func TestRefusedNodesJoinEachOther(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		started := []*Memberlist{env.Create("x", keyOf(2)), env.Create("y", keyOf(2)), env.Create("z", keyOf(1))}
		var seeds []string
		for _, m := range append(env.Cluster(3, keyOf(1)), started...) {
			seeds = append(seeds, m.LocalNode().Address())
		}
		for _, m := range started {
			if _, err := m.Join(seeds); err != nil {
				t.Fatal(err)
			}
		}
		for i, want := range []error{ErrRefused, ErrRefused, nil} {
			if err := waitReady(started[i], 15*time.Second); !errors.Is(err, want) {
				t.Errorf("%s: got %v, want %v", started[i].LocalNode(), err, want)
			}
		}
	})
}

// A proxy closes a stream like a node with another label, but refuses nothing.
func TestFirstNodeBehindProxy(t *testing.T) {
	for _, delay := range []time.Duration{0, 50 * time.Millisecond, 300 * time.Millisecond} {
		InVirtualTime(t, func(t *testing.T, env *Env) {
			m := env.Create("m", Intercept(&Interceptor{Dial: deadProxy(delay)}))
			if _, err := m.Join([]string{"10.0.0.7"}); err == nil {
				t.Error("Join has succeeded")
			}
			if err := waitReady(m, 11*time.Second); err != nil {
				t.Errorf("the proxy closes after %v: %v", delay, err)
			}
		})
	}
}

func TestOnlyPingOfMemberMakesReady(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		m, member, stranger := env.Create("m", NoTimers), env.Create("member", NoTimers), env.Create("stranger", NoTimers)
		env.Join(m, member)
		for _, from := range []*Memberlist{stranger, m, member} {
			if _, err := from.Ping("m", Addr(m.LocalNode().Address())); err != nil {
				t.Fatal(err)
			}
			if err := waitReady(m, time.Minute); (err == nil) != (from == member) {
				t.Errorf("after a ping of %s: %v", from.LocalNode(), err)
			}
			if text := m.Explain("m"); strings.Contains(text, "last reached it") != (from == member) {
				t.Errorf("after a ping of %s: %s", from.LocalNode(), text)
			}
		}
	})
}

// No ping arrives, so m and its seed declare each other dead. The seed still
// answers joins, so m is not the first node.
func TestUnreachableNodeIsNotFirst(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		noPings := func(c *Config) {
			c.DisableTcpPings = true
			Intercept(&Interceptor{Write: func([]byte, Address) error { return net.ErrClosed }})(c)
		}
		seed, m := env.Create("seed", noPings), env.Create("m", noPings)
		env.Join(m, seed)
		if waitReady(m, 3*time.Minute) == nil {
			t.Error("m is ready while its seed runs")
		}
		seed.Shutdown()
		if err := waitReady(m, 2*time.Minute); err != nil {
			t.Errorf("after the end of the seed: %v", err)
		}
	})
}

// A first node is alone for a while, and is then refused by a node with another
// key.
func TestReadingChangesNoVerdict(t *testing.T) {
	for name, read := range map[string]func(*Memberlist){
		"nothing":    func(*Memberlist) {},
		"Stats":      func(m *Memberlist) { m.Stats() },
		"CheckReady": func(m *Memberlist) { m.CheckReady() },
	} {
		for alone, want := range map[time.Duration]error{5 * time.Second: ErrRefused, 30 * time.Second: nil} {
			InVirtualTime(t, func(t *testing.T, env *Env) {
				m := env.Create("m", keyOf(1))
				time.Sleep(alone)
				read(m)
				m.Join([]string{env.Create("other", keyOf(2)).LocalNode().Address()})
				if err := waitReady(m, 5*time.Second); !errors.Is(err, want) {
					t.Errorf("%s after %v: got %v, want %v", name, alone, err, want)
				}
			})
		}
	}
}

// The only Join of a node has an outdated DNS answer: two of its addresses belong
// to another cluster now.
func TestOutdatedAnswerDelaysReadiness(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		seeds := []string{env.Create("seed", labelOf("ours")).LocalNode().Address()}
		for _, foreign := range env.Cluster(2, labelOf("theirs")) {
			seeds = append(seeds, foreign.LocalNode().Address())
		}
		m := env.Create("m", labelOf("ours"))
		if _, err := m.Join(seeds); err != nil || !errors.Is(m.CheckReady(), ErrRefused) {
			t.Errorf("Join: %v, CheckReady: %v", err, m.CheckReady())
		}
		if err := waitReady(m, 65*time.Second); err != nil {
			t.Error(err)
		}
	})
}

func TestProblemsSayWhyNodeIsNotReady(t *testing.T) {
	InVirtualTime(t, func(t *testing.T, env *Env) {
		want := func(m *Memberlist, code string, severity Severity, text string) {
			t.Helper()
			found := slices.ContainsFunc(m.Problems(), func(p Problem) bool {
				return p.Code == code && p.Severity == severity && strings.Contains(p.Text, text)
			})
			if err := m.CheckReady(); !found || err == nil || !strings.Contains(err.Error(), text) {
				t.Errorf("no %s with %q: %v, %v", code, text, err, m.Problems())
			}
		}
		seed, m, refused := env.Create("seed", NoTimers), env.Create("m", NoTimers), env.Create("refused", keyOf(1))
		want(m, CodeNotReady, SeverityInfo, "just started")
		time.Sleep(2 * time.Second)
		want(m, CodeNotReady, SeverityInfo, "no other member")
		env.Join(m, seed)
		refused.Join([]string{seed.LocalNode().Address()})
		time.Sleep(time.Hour)
		want(m, CodeNotReady, SeverityInfo, "none has reached it")
		want(refused, CodeNotReady, SeverityWarning, "have refused this node")
		m.Leave(time.Second)
		want(m, CodeNotMember, SeverityInfo, "left")
		if err := refused.Shutdown(); err != nil || !errors.Is(refused.CheckReady(), ErrShutdown) {
			t.Errorf("after Shutdown: %v, %v", err, refused.CheckReady())
		}
	})
}
