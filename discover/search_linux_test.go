package discover

import (
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/miekg/dns"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/test/netnstest"
)

// A name that does not exist is an answer, so a node may start a cluster. A failure is
// none, even if it concerns only the domain that completes a short name.
func TestShortNameShowsFailureOfItsDomain(t *testing.T) {
	if !netnstest.Inside(t, "ip link set lo up") {
		return
	}
	useSearchList(t)
	conf := memberlist.DefaultLocalConfig()
	conf.BindAddr, conf.LogOutput = "127.0.0.1", io.Discard
	list, err := memberlist.Create(conf)
	if err != nil {
		t.Fatal(err)
	}
	defer list.Shutdown()

	for name, wantNotFound := range map[string]bool{"missing": true, "failing": false} {
		_, joinErr := list.Join([]string{name})
		_, srvErr := SRV("_gossip._tcp." + name)(t.Context())
		for _, err := range []error{joinErr, srvErr} {
			if failed, ok := errors.AsType[*net.DNSError](err); !ok || failed.IsNotFound != wantNotFound {
				t.Errorf("the lookup of %q returns %v", name, err)
			}
		}
	}
	if _, err := list.Join([]string{"failing-elsewhere"}); err != nil {
		t.Errorf("a failing domain hides the name in the next one: %v", err)
	}
}

// useSearchList gives the namespace a name server, and two domains to search. The
// first domain fails for names with "failing". The second has one of those.
func useSearchList(t *testing.T) {
	config := filepath.Join(t.TempDir(), "resolv.conf")
	if err := os.WriteFile(config, []byte("nameserver 127.0.0.1\nsearch a.test b.test\noptions ndots:5\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	if err := syscall.Mount(config, "/etc/resolv.conf", "", syscall.MS_BIND, ""); err != nil {
		t.Skip("no file can be mounted:", err)
	}
	conn, err := net.ListenPacket("udp", "127.0.0.1:53")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	go dns.ActivateAndServe(nil, conn, dns.HandlerFunc(func(w dns.ResponseWriter, request *dns.Msg) {
		q, reply := request.Question[0], new(dns.Msg).SetReply(request)
		reply.RecursionAvailable = true
		switch {
		case strings.Contains(q.Name, "failing") && strings.HasSuffix(q.Name, ".a.test."):
			reply.Rcode = dns.RcodeServerFailure
		case q.Name != "failing-elsewhere.b.test.":
			reply.Rcode = dns.RcodeNameError
		case q.Qtype == dns.TypeA:
			reply.Answer = []dns.RR{&dns.A{Hdr: dns.RR_Header{Name: q.Name, Rrtype: dns.TypeA, Class: dns.ClassINET}, A: net.IPv4(127, 0, 0, 1)}}
		}
		w.WriteMsg(reply)
	}))
}
