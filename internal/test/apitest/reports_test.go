package apitest

import (
	"errors"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	. "github.com/memberlist/memberlist"
	. "github.com/memberlist/memberlist/internal/testutil/nodetest"
	"github.com/memberlist/memberlist/internal/testutil/testbed"
)

// createLogged starts a node with the default timers, and records its log.
func createLogged(b *testbed.Bed, host string, tweaks ...func(*Config)) (*Memberlist, *LogRecorder) {
	conf, log := b.LANConfig(host), &LogRecorder{Level: slog.LevelInfo}
	conf.LogOutput = nil
	log.Install(conf)
	return b.Create(conf, tweaks...), log
}

func TestProbeByStreamReportsOnlyTrueProblems(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, byStream := testbed.New(t), func(c *Config) { c.ProbeByStream = true }
		_, log := createLogged(b, "a", byStream)
		b.Join(b.Create(b.LANConfig("b"), byStream), "a")
		b.Join(b.Create(b.LANConfig("c"), byStream), "a")
		time.Sleep(time.Minute)
		if got := problemCourse(log); got != "" {
			t.Errorf("on a healthy network, the node logs %q", got)
		}
		b.Partition([]string{"a"})
		time.Sleep(time.Minute)
		if got := problemCourse(log); !strings.Contains(got, CodeCutOff) {
			t.Errorf("without a network, the node logs %q", got)
		}
	})
}

// A hand-written GetBroadcasts may ignore its limit.
func TestOversizedBroadcastArrivesOrIsLogged(t *testing.T) {
	for _, tc := range []struct {
		size, largeBroadcastSize int
		arrives                  bool
	}{{65_000, 0, true}, {66_000, 0, false}, {100_000, 100_000, true}, {100_001, 100_000, false}} {
		synctest.Test(t, func(t *testing.T) {
			var isQueued atomic.Bool
			sender, received := new(App), new(MessageRecorder)
			sender.Broadcasts = func(int, int) [][]byte {
				if isQueued.Swap(false) {
					return [][]byte{RandomBytes(tc.size)}
				}
				return nil
			}
			b, limit := testbed.New(t), func(c *Config) { c.LargeBroadcastSize = tc.largeBroadcastSize }
			_, log := createLogged(b, "a", limit, sender.Install)
			b.Join(b.Create(b.LANConfig("b"), limit, received.Install), "a")
			isQueued.Store(true)
			time.Sleep(5 * time.Second)
			messages, warnings := len(received.Take()), len(log.Matching("a message from GetBroadcasts is dropped"))
			if (messages > 0) != tc.arrives || (warnings > 0) == tc.arrives {
				t.Errorf("%+v: %d messages arrive, with %d warnings", tc, messages, warnings)
			}
		})
	}
}

const outsideOfCIDRs = "a node is ignored: its address is outside of CIDRsAllowed"

func TestRefusedNodeIsLoggedWithReason(t *testing.T) {
	refuseX := func(n *Node) error {
		if n.Name == "x" {
			return errors.New("wrong role")
		}
		return nil
	}
	for _, tc := range []struct {
		setting         func(*Config)
		message, reason string
	}{
		{(&App{Alive: refuseX}).Install, "a node is ignored: NotifyAlive has refused it", "wrong role"},
		{allowOnly("10.0.0.0/8"), outsideOfCIDRs, "127.0.0.1 is not in an allowed network"},
	} {
		synctest.Test(t, func(t *testing.T) {
			b := testbed.New(t)
			_, log := createLogged(b, "a", tc.setting)
			x := b.Create(b.LANConfig("x"))
			for range 5 {
				b.Join(x, "a")
			}
			synctest.Wait()
			if got := log.Matching(tc.message); len(got) != 1 || Attr(got[0], "for") != "x" || Attr(got[0], "error") != tc.reason {
				t.Errorf("want one warning that names x and %q, got %v", tc.reason, got)
			}
			time.Sleep(time.Minute)
			if got := x.Explain("x"); !strings.Contains(got, "the members refuse this node") {
				t.Errorf("the refused node explains: %s", got)
			}
		})
	}
}

// Encrypted packets are decrypted into one buffer. A log handler may read its record
// after the next packet has arrived.
func TestRefusedNameOutlastsItsPacket(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := testbed.New(t)
		_, log := createLogged(b, "a", keyOf(1), allowOnly("127.0.0.0/8"))
		refused := b.Create(b.LANConfig("refused"), keyOf(1), func(c *Config) { c.Transport = misplaced{c.Transport} })
		b.Join(refused, "a")
		for range 60 {
			if err := refused.UpdateNode(time.Minute); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Second)
		}
		got := log.Matching(outsideOfCIDRs)
		if len(got) < 5 {
			t.Errorf("a minute of refusals gives only %d warnings", len(got))
		}
		for _, record := range got {
			if name := Attr(record, "for"); name != "refused" {
				t.Errorf("a warning names %q", name)
			}
		}
	})
}

// Refused nodes choose their names, so the names must not decide how much is logged.
func TestRefusedNamesDoNotFloodLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := testbed.New(t)
		_, log := createLogged(b, "a", allowOnly("10.0.0.0/8"))
		for _, host := range []string{"x", "y", "z"} {
			b.Join(b.Create(b.LANConfig(host), func(c *Config) { c.Name = strings.Repeat(host, 200) }), "a")
			synctest.Wait() // a merges the request after its response
		}
		got, want := log.Matching(outsideOfCIDRs), strings.Repeat("x", 128)+"…"
		if len(got) != 1 || Attr(got[0], "for") != want {
			t.Errorf("want one warning that names %s, got %v", want, got)
		}
	})
}

// The node advertises an allowed address, but sends from another one, as with NAT.
func TestRefusedSourceIsLogged(t *testing.T) {
	for networks, isRefused := range map[string]bool{"10.0.0.0/8": true, "10.0.0.0/8, 127.0.0.0/8": false} {
		synctest.Test(t, func(t *testing.T) {
			b := testbed.New(t)
			_, log := createLogged(b, "a", allowOnly(networks))
			b.Join(b.Create(b.LANConfig("x"), func(c *Config) { c.Transport = misplaced{c.Transport} }), "a")
			time.Sleep(5 * time.Second)
			got := log.Matching("alive messages are ignored: their source is outside of CIDRsAllowed")
			if (len(got) == 1 && Attr(got[0], "from") == b.Addr("x")) != isRefused {
				t.Errorf("with %s, the warnings are %v", networks, got)
			}
		})
	}
}

func allowOnly(networks string) func(*Config) {
	return func(c *Config) { c.CIDRsAllowed, _ = ParseCIDRs([]string{networks}) }
}

// The seed leaves and restarts, so the node knows only its address.
func TestReconnectToSeedLogsNoEmptyName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, labeled := testbed.New(t), func(c *Config) { c.Label = "shop" }
		seed := b.Create(b.LANConfig("seed"), labeled)
		m, log := createLogged(b, "a", labeled)
		b.Join(m, "seed")
		if err := errors.Join(seed.Leave(time.Second), seed.Shutdown()); err != nil {
			t.Fatal(err)
		}
		b.Create(b.LANConfig("seed"), labeled)
		time.Sleep(time.Minute)
		got := log.Matching("reconnected to a failed member")
		if len(got) != 1 || Attr(got[0], "address") != b.Addr("seed") {
			t.Fatalf("want one record with the seed's address, got %v", got)
		}
		for attr := range got[0].Attrs {
			if attr.Key == "" || attr.Value.String() == "" {
				t.Errorf("the record has the attribute %q", attr)
			}
		}
	})
}
