package discover

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/miekg/dns"

	"github.com/memberlist/memberlist/internal/core/join"
)

func TestFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "members")
	source := File(path + "\r\n") // a name that was read from a file
	if _, err := source(t.Context()); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("without the file: got %v, want %v", err, os.ErrNotExist)
	}
	for content, want := range map[string][]string{
		"":                                       nil,
		"a:1\nb\n":                               {"a:1", "b"},
		"a:1 # old\u2028b":                       {"a:1", "b"},
		"# members\ra:1\rb\r":                    {"a:1", "b"},
		"\ufeff# members\r\n\r\n a:1 # old\r\nb": {"a:1", "b"},
		"\xff\xfea\x00\r\x00\n\x00b\x00\r\x00\n\x00": {"a", "b"}, // UTF-16, as Notepad and PowerShell save it
	} {
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		if got, err := source(t.Context()); err != nil || !slices.Equal(got, want) {
			t.Errorf("%q: got %q, %v, want %q", content, got, err, want)
		}
	}
}

// A wrong path may name a log or a device, which must not fill the memory.
func TestFileHasSizeLimit(t *testing.T) {
	path := filepath.Join(t.TempDir(), "members")
	if err := os.WriteFile(path, bytes.Repeat([]byte("#"), 16<<20+1), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := File(path)(t.Context()); err == nil || !strings.Contains(err.Error(), "16 MiB") {
		t.Errorf("got %v, want an error that names the limit", err)
	}
}

// TestSRV looks up names at a local DNS server: one with records of two
// priorities, one whose service is not available, and one without records.
func TestSRV(t *testing.T) {
	conn, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := &dns.Server{PacketConn: conn, Handler: dns.HandlerFunc(func(w dns.ResponseWriter, q *dns.Msg) {
		reply := new(dns.Msg).SetReply(q)
		records := map[string][]string{
			"_gossip._tcp.shop.example.": {"20 0 7003 standby.shop.example.", "10 0 7001 a.shop.example.", "10 0 7002 b.shop.example.", "5 0 0 ."},
			"_none._tcp.shop.example.":   {"0 0 0 ."},
		}[q.Question[0].Name]
		for _, text := range records {
			r, err := dns.NewRR(q.Question[0].Name + " 60 IN SRV " + text)
			if err != nil {
				t.Error(err)
			}
			reply.Answer = append(reply.Answer, r)
		}
		if records == nil {
			reply.Rcode = dns.RcodeNameError
		}
		w.WriteMsg(reply)
	})}
	go server.ActivateAndServe()
	defer server.Shutdown()
	defer func(old *net.Resolver) { net.DefaultResolver = old }(net.DefaultResolver)
	net.DefaultResolver = &net.Resolver{PreferGo: true, Dial: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "udp", conn.LocalAddr().String())
	}}
	got, err := SRV("_gossip._tcp.shop.example")(t.Context())
	slices.Sort(got) // records of one priority are in random order
	if want := []string{"a.shop.example.:7001", "b.shop.example.:7002"}; err != nil || !slices.Equal(got, want) {
		t.Errorf("got %q, %v, want %q", got, err, want)
	}
	for _, addr := range got {
		if _, err := join.ParseTarget(addr, 0); err != nil {
			t.Errorf("Join does not accept %q: %v", addr, err)
		}
	}
	if got, err := SRV("_none._tcp.shop.example")(t.Context()); err == nil || !strings.Contains(err.Error(), "not available") {
		t.Errorf("an unavailable service: got %q, %v", got, err)
	}
	var failed *net.DNSError
	if _, err := SRV("_other._tcp.shop.example")(t.Context()); !errors.As(err, &failed) || !failed.IsNotFound {
		t.Errorf("an unknown name: got %v, want not found", err)
	}
}

func TestMerge(t *testing.T) {
	failing := func(context.Context) ([]string, error) { return nil, errors.New("the server is down") }
	for _, test := range []struct {
		name    string
		sources []Source
		want    string
		fails   bool
	}{
		{"none", nil, "", false},
		{"two", []Source{Static("b", "a"), Static("c", "a")}, "a b c", false},
		{"one fails", []Source{failing, Static("a")}, "a", false},
		{"one fails, the other is empty", []Source{failing, Static()}, "", true},
		{"one fails, the other has an unset variable", []Source{failing, Static("", " , ")}, "", true},
		{"all are empty", []Source{Static(), Static()}, "", false},
		{"a source is nil", []Source{nil, Static("a")}, "a", false},
		{"the only source is nil", []Source{nil}, "", true},
		{"all fail", []Source{failing, failing}, "", true},
	} {
		got, err := Merge(test.sources...)(t.Context())
		if strings.Join(got, " ") != test.want || (err != nil) != test.fails {
			t.Errorf("%s: got %q, %v, want %q", test.name, got, err, test.want)
		}
	}
}

// TestMergeLogsEachErrorOnce checks that the error of one source is not lost, but
// also not repeated at each call, even if its text changes.
func TestMergeLogsEachErrorOnce(t *testing.T) {
	var log bytes.Buffer
	defer slog.SetDefault(slog.Default())
	slog.SetDefault(slog.New(slog.NewTextHandler(&log, nil)))
	var err error
	source := Merge(Static("a"), func(context.Context) ([]string, error) { return nil, err })
	for _, err = range []error{nil, io.EOF, io.ErrClosedPipe, nil, io.EOF} {
		if _, err := source(t.Context()); err != nil {
			t.Error(err)
		}
	}
	if got := log.String(); strings.Count(got, "\n") != 2 || strings.Count(got, "error=EOF") != 2 || !strings.Contains(got, "source=2") {
		t.Errorf("the log is %s", got)
	}
}

// Only the race detector notices the fault reliably.
func TestNodesCanShareMergedSource(t *testing.T) {
	var log bytes.Buffer
	defer slog.SetDefault(slog.Default())
	slog.SetDefault(slog.New(slog.NewTextHandler(&log, nil)))
	source := Merge(Static("a"), func(context.Context) ([]string, error) { return nil, io.EOF })
	var nodes sync.WaitGroup
	for range 32 {
		nodes.Go(func() {
			if got, err := source(t.Context()); err != nil || !slices.Equal(got, []string{"a"}) {
				t.Errorf("got %q and %v, want a", got, err)
			}
		})
	}
	nodes.Wait()
	if got := log.String(); strings.Count(got, "\n") != 1 {
		t.Errorf("the log is %s, want one warning", got)
	}
}

func TestStaticKeepsNoReference(t *testing.T) {
	addrs := []string{"a"}
	source := Static(addrs...)
	addrs[0] = "changed"
	if got, _ := source(t.Context()); got[0] != "a" {
		t.Errorf("got %q after the caller has changed its slice, want a", got)
	}
}
