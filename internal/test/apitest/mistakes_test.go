package apitest

import (
	"bytes"
	"io"
	"log/slog"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	. "github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/discover"
	"github.com/memberlist/memberlist/internal/core/wire"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	. "github.com/memberlist/memberlist/internal/testutil/nodetest"
	"github.com/memberlist/memberlist/internal/testutil/testbed"
	"github.com/memberlist/memberlist/memberlisttest"
)

func keyOf(b byte) func(*Config) {
	return func(c *Config) { c.SecretKey = bytes.Repeat([]byte{b}, 32) }
}

// nameless is a transport that ignores the names of nodes, as a real network does.
type nameless struct{ Transport }

// mute is a transport whose packets are lost.
type mute struct{ Transport }

func (mute) WriteTo([]byte, string) (time.Time, error) { return time.Now(), nil }

// misplaced is a transport that advertises an address at which nothing runs.
type misplaced struct{ Transport }

func (misplaced) FinalAdvertiseAddr(string, int) (net.IP, int, error) {
	return net.IPv4(10, 9, 9, 9).To4(), 7946, nil
}

// A lastingFault concerns the node x, which joins a and b.
type lastingFault struct {
	code    string // x or a must report it
	setting func(*Config)
	later   func(*testbed.Bed)
	fades   bool // x stops sending what a refuses, so a cannot know that the fault lasts
}

func cutLinks(links ...[2]string) func(*testbed.Bed) {
	return func(b *testbed.Bed) {
		for _, l := range links {
			b.Link(l[0], l[1]).Set(memberlisttest.Conditions{Cut: true})
		}
	}
}

var lastingFaults = map[string]lastingFault{
	"label":   {code: CodeWrongLabel, setting: func(c *Config) { c.Label = "typo" }},
	"key":     {code: CodeWrongKey, setting: keyOf(2)},
	"no key":  {code: CodeSenderHasNoKey, setting: func(c *Config) { c.SecretKey = nil }},
	"name":    {code: CodeNameConflict, setting: func(c *Config) { c.Name = "b" }},
	"no UDP":  {code: CodeUDPBlocked, setting: func(c *Config) { c.Transport = mute{c.Transport} }},
	"address": {code: CodeNotReached, setting: func(c *Config) { c.Transport = misplaced{c.Transport} }},
	"version": {code: CodeWrongVersion, fades: true, setting: func(c *Config) {
		c.DelegateProtocolMin, c.DelegateProtocolVersion, c.DelegateProtocolMax = 3, 3, 3
	}},
	"unplugged":   {code: CodeCutOff, later: func(b *testbed.Bed) { b.Partition([]string{"x"}) }},
	"no inbound":  {code: CodeCutOff, later: cutLinks([2]string{"a", "x"}, [2]string{"b", "x"})},
	"no outbound": {code: CodeNotHeard, later: cutLinks([2]string{"x", "a"}, [2]string{"x", "b"})},
	"one link":    {code: CodeUDPBlocked, later: cutLinks([2]string{"x", "a"}, [2]string{"a", "x"})},
	"key changed": {code: CodeWrongKey, fades: true, later: func(b *testbed.Bed) {
		ring, key := Conf(b.Nodes["x"]).Keyring, bytes.Repeat([]byte{2}, 32)
		old := ring.GetPrimaryKey()
		_, _, _ = ring.AddKey(key), ring.UseKey(key), ring.RemoveKey(old)
	}},
}

// run returns the course of the problems of x and a.
func (f lastingFault) run(t *testing.T, polls bool) (x, a string) {
	b, logs := testbed.New(t), make(map[string]*LogRecorder)
	for _, host := range []string{"a", "b", "x"} {
		conf := b.LANConfig(host)
		logs[host] = &LogRecorder{Level: slog.LevelInfo}
		conf.Transport, conf.LogOutput = nameless{conf.Transport}, nil
		if keyOf(1)(conf); host == "x" && f.setting != nil {
			f.setting(conf)
		}
		if m := b.Create(conf, logs[host].Install); polls {
			go discover.Run(t.Context(), m, discover.Static(b.Addr("a")))
		} else {
			_, _ = m.Join([]string{b.Addr("a")})
		}
		time.Sleep(20 * time.Second)
	}
	if f.later != nil {
		f.later(b)
	}
	time.Sleep(25 * time.Minute) // not_heard turns into cut_off after half an hour
	return problemCourse(logs["x"]), problemCourse(logs["a"])
}

// Nodes retry with exponential backoff, which must not make a problem come and go.
func TestLastingFaultIsReportedOnce(t *testing.T) {
	longtest.Require(t)
	for name, fault := range lastingFaults {
		for how, polls := range map[string]bool{"Join": false, "discover": true} {
			if polls && fault.later != nil && !fault.fades { // the seeds play no part
				continue
			}
			t.Run(name+"/"+how, func(t *testing.T) {
				if name != "label" {
					longtest.Require(t)
				}
				synctest.Test(t, func(t *testing.T) {
					x, a := fault.run(t, polls)
					if strings.Contains(x, "-") || strings.Contains(a, "-") && !fault.fades || !strings.Contains(x+a, fault.code) {
						t.Errorf("want %s and no end, but x logs %q, and a %q", fault.code, x, a)
					}
				})
			})
		}
	}
}

func TestFailedJoinNamesItsCauseFirst(t *testing.T) {
	plain := func(*Config) {}
	node := func(settings ...func(*Config)) func(*testbed.Bed) {
		return func(b *testbed.Bed) { b.Create(b.LANConfig("seed"), settings...) }
	}
	service := func(answer string) func(*testbed.Bed) {
		return func(b *testbed.Bed) {
			streams := b.Transport("seed").StreamCh()
			go func() {
				conn := <-streams
				defer conn.Close()
				_, _ = io.WriteString(conn, answer)
				_, _ = io.Copy(io.Discard, conn)
			}()
		}
	}
	for _, tc := range []struct {
		seed  func(*testbed.Bed)
		own   func(*Config)
		cause string
	}{
		{node(keyOf(1)), keyOf(2), "the other side uses another encryption key (no installed keys could decrypt the message)"},
		{node(keyOf(1)), plain, "this node has no encryption key, but the other side encrypts (remote state is encrypted"},
		{node(), keyOf(2), "the other side uses no encryption key, but this node requires one (encryption is configured"},
		{service("HTTP/1.1 400 Bad Request\r\n"), plain, "the other side is an HTTP server"},
		{service("HTTP/1.1 400 Bad Request\r\n"), keyOf(2), "the other side is an HTTP server"},
		{service("SSH-2.0-server\r\n"), keyOf(2), "the other side is another service"},
		{service(string([]byte{byte(wire.TypeEncrypted), 2, 0, 0, 0})), keyOf(2), "the other side's state is too large"},
	} {
		synctest.Test(t, func(t *testing.T) {
			b := testbed.New(t)
			tc.seed(b)
			_, err := b.Create(b.LANConfig("x"), tc.own).Join([]string{b.Addr("seed")})
			if err == nil || !strings.HasPrefix(err.Error(), "failed to join "+b.Addr("seed")+": push/pull: "+tc.cause) {
				t.Errorf("want the cause %q, got %v", tc.cause, err)
			}
		})
	}
}

// The seed returns its state only for joins, so its periodic push/pulls succeed.
// The smaller state exceeds the limit only with members and encryption.
func TestTooLargeStateIsReportedOnceOnBothSides(t *testing.T) {
	large := make([]byte, wire.MaxStreamBytes+1)
	for _, state := range [][]byte{large, large[1:]} {
		synctest.Test(t, func(t *testing.T) {
			b, log, app := testbed.New(t), &LogRecorder{Level: slog.LevelInfo}, new(App)
			b.Create(b.LANConfig("seed"), keyOf(1), log.Install, app.Install, func(c *Config) { c.EnableCompression, c.LogOutput = false, nil })
			b.Join(b.Create(b.LANConfig("member"), keyOf(1)), "seed")
			time.Sleep(time.Minute)
			app.Set(func() { app.State = func(join bool) []byte { return map[bool][]byte{true: state}[join] } })
			x := b.Create(b.LANConfig("x"), keyOf(1), new(App).Install)
			for range 2 {
				if _, err := x.Join([]string{b.Addr("seed")}); err == nil || !strings.Contains(err.Error(), "too large") || strings.Contains(err.Error(), "key") {
					t.Errorf("%d bytes: Join returns %v", len(state), err)
				}
				time.Sleep(time.Minute)
			}
			if got := problemCourse(log); got != "+state_too_large" {
				t.Errorf("%d bytes: the problems have taken the course %q", len(state), got)
			}
		})
	}
}

// The node is in LocalState, for a push/pull that it answers or has begun.
func TestShutdownDoesNotWarnOfStreamsThatItEnds(t *testing.T) {
	for _, idle := range []string{"m", "other"} {
		InVirtualTime(t, func(t *testing.T, env *Env) {
			log, app, entered := &LogRecorder{Level: slog.LevelWarn}, new(App), make(chan struct{})
			onlyOneBegins := func(c *Config) {
				if c.Name == idle {
					c.PushPullInterval = 0
				}
			}
			m := env.Create("m", log.Install, app.Install, onlyOneBegins)
			env.Join(env.Create("other", new(App).Install, onlyOneBegins), m)
			time.Sleep(time.Minute)
			app.Set(func() {
				app.State = func(bool) []byte {
					close(entered)
					time.Sleep(50 * time.Millisecond)
					return nil
				}
			})
			<-entered
			_ = m.Shutdown()
			if warnings := append(log.Matching("a stream ended with an error"), log.Matching("push/pull failed")...); len(warnings) > 0 {
				t.Errorf("%s begins no push/pull, and m logs %q", idle, warnings[0].Message)
			}
		})
	}
}
