package tcptransport

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/memberlist/memberlist"
)

// waitMembers waits until each node has n members in its member list.
func waitMembers(t testing.TB, nodes []*memberlist.Memberlist, n int) {
	t.Helper()
	for deadline := time.Now().Add(patience); ; time.Sleep(20 * time.Millisecond) {
		complete := true
		for _, m := range nodes {
			complete = complete && m.NumMembers() == n
		}
		if complete {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("the nodes do not agree on %d members", n)
		}
	}
}

func BenchmarkPacket(b *testing.B) {
	for name, conf := range map[string]Config{"TCP": {BindAddr: "127.0.0.1"}, "TLS": newAuthority(b).config(b, "node")} {
		b.Run(name, func(b *testing.B) {
			conf.Slog = slog.New(slog.DiscardHandler)
			from, _ := listen(b, conf)
			to, addr := listen(b, conf)
			for b.Loop() {
				if _, err := from.WriteTo(make([]byte, 200), addr); err != nil {
					b.Fatal(err)
				}
				<-to.PacketCh()
			}
		})
	}
}

// TestOtherTransport joins nodes without TLS and with TLS in both directions. The
// errors and the problems of both nodes must name the cause.
func TestOtherTransport(t *testing.T) {
	start := func(conf Config) *memberlist.Memberlist {
		transport, _ := listen(t, conf)
		c := memberlist.DefaultLocalConfig()
		c.Name, c.Transport, c.Slog, c.Logger = transport.listener.Addr().String(), transport, conf.Slog, nil
		m, err := memberlist.Create(c)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { m.Shutdown() })
		return m
	}
	plain := start(Config{BindAddr: "127.0.0.1", Slog: slog.New(slog.DiscardHandler)})
	secure := start(newAuthority(t).config(t, "secure"))
	for _, test := range []struct {
		from, to *memberlist.Memberlist
		want     string
	}{{plain, secure, "do label, keys and transport match?"}, {secure, plain, "TLS handshake: "}} {
		if _, err := test.from.Join([]string{test.to.LocalNode().Address()}); err == nil || !strings.Contains(err.Error(), test.want) {
			t.Errorf("got %v, want %q", err, test.want)
		}
		problems := func() string { return fmt.Sprint(test.to.Problems()) }
		// It records the problem after it has closed the connection.
		for limit := time.Now().Add(time.Minute); !strings.Contains(problems(), "has another transport or other TLS settings"); {
			if time.Now().After(limit) {
				t.Fatalf("the problems of the other node are %s", problems())
			}
			time.Sleep(time.Millisecond)
		}
	}
}
