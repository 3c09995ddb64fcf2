package join

import (
	"log/slog"
	"net"
	"syscall"
	"testing"
	"time"

	"github.com/miekg/dns"
	"github.com/memberlist/memberlist/internal/test/netnstest"
)

// TestSystemResolver uses the real system resolver, in a namespace where it can
// replace /etc/resolv.conf. The DNS server returns only the first of two
// addresses over UDP. The second one must be found over TCP.
func TestSystemResolver(t *testing.T) {
	if !netnstest.Inside(t, "ip link set lo up") {
		return
	}
	config := resolvConf(t, "nameserver 127.0.0.1\nsearch a.test b.test\noptions ndots:5")
	if err := syscall.Mount(config, systemConfig, "", syscall.MS_BIND, ""); err != nil {
		t.Skip("no file can be mounted:", err)
	}
	answer := zone(map[string][]string{
		"seed.dev.":        {"seed.dev. 1 IN A 203.0.113.9"},
		"seed.dev.b.test.": {"seed.dev.b.test. 1 IN A 10.0.0.7", "seed.dev.b.test. 1 IN A 10.0.0.8"},
	})
	// serve starts a server. If truncate is set, each response contains at most
	// one address.
	serve := func(server *dns.Server, truncate bool) {
		started := make(chan struct{})
		server.NotifyStartedFunc = func() { close(started) }
		server.Handler = dns.HandlerFunc(func(w dns.ResponseWriter, question *dns.Msg) {
			reply := new(dns.Msg).SetReply(question)
			if answer(reply); truncate && len(reply.Answer) > 1 {
				reply.Answer = reply.Answer[:1] // without setting the truncated flag, like Consul
			}
			_ = w.WriteMsg(reply) // the client may have closed the connection
		})
		go server.ActivateAndServe()
		<-started
		t.Cleanup(func() { server.Shutdown() })
	}
	packets, err := net.ListenPacket("udp", "127.0.0.1:53")
	if err != nil {
		t.Fatal(err)
	}
	streams, err := net.Listen("tcp", "127.0.0.1:53")
	if err != nil {
		t.Fatal(err)
	}
	serve(&dns.Server{PacketConn: packets}, true)
	serve(&dns.Server{Listener: streams}, false)

	r := &Resolver{Config: systemConfig, Port: 1, System: net.DefaultResolver.LookupNetIP, Log: slog.Default(), timeout: time.Hour}
	for host, want := range map[string]string{
		"seed.dev":  "10.0.0.7:1 10.0.0.8:1", // the search list is used first, because the name has fewer than five dots (ndots)
		"seed.dev.": "203.0.113.9:1",         // an absolute name
	} {
		if got := resolveToText(t, r, host); got != want {
			t.Errorf("%s: got %s, want %s", host, got, want)
		}
	}
}
