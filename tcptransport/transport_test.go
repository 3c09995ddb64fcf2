package tcptransport

import (
	"crypto/tls"
	"crypto/x509"
	"io"
	"log/slog"
	"net"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/memberlisttest"
)

func TestMain(m *testing.M) {
	longtest.WaitTogether()
	goleak.VerifyTestMain(m)
}

// patience only ends tests that would never end: a busy computer may need many
// seconds.
const patience = time.Minute

// config returns a configuration with a new certificate for the node name.
func (a *authority) config(t testing.TB, name string) Config {
	t.Helper()
	dir := t.TempDir()
	f := certFiles{filepath.Join(dir, "crt"), filepath.Join(dir, "key"), filepath.Join(dir, "ca")}
	cert, key := a.issue(t, name, time.Hour)
	f.write(t, cert, key, a.pem())
	return Config{BindAddr: "127.0.0.1", CertFile: f.cert, KeyFile: f.key, CAFile: f.ca, Slog: slog.New(slog.DiscardHandler)}
}

// listen returns a transport that is shut down at the end of the test, and its
// address in the form "ip:port".
func listen(t testing.TB, conf Config) (*Transport, string) {
	t.Helper()
	tr, err := New(conf)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { tr.Shutdown() })
	tr.requestTimeout *= patience / requestTimeout // a missing default stays 0
	ip, port, err := tr.FinalAdvertiseAddr("", 0)
	if err != nil || port != tr.Port() {
		t.Fatalf("FinalAdvertiseAddr: port %d, %v", port, err)
	}
	return tr, (&net.TCPAddr{IP: ip, Port: port}).String()
}

func TestConformance(t *testing.T) {
	ca := newAuthority(t)
	for kind, conf := range map[string]func(t *testing.T, node string) Config{
		"TCP": func(*testing.T, string) Config {
			return Config{BindAddr: "127.0.0.1", Slog: slog.New(slog.DiscardHandler)}
		},
		"TLS": func(t *testing.T, node string) Config {
			c := ca.config(t, node)
			c.VerifyNames = true
			return c
		},
	} {
		newTransport := func(t *testing.T, name string) memberlist.Transport {
			tr, err := New(conf(t, name))
			if err != nil {
				t.Fatal(err)
			}
			return tr
		}
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			memberlisttest.TestTransport(t, func(t *testing.T) (a, b memberlist.Transport) {
				return newTransport(t, "a"), newTransport(t, "b")
			})
		})
		t.Run(kind+" cluster", func(t *testing.T) {
			if !longtest.Enabled() {
				t.Skip("takes some seconds of real time")
			}
			t.Parallel()
			memberlisttest.TestCluster(t, newTransport)
		})
	}
}

// openStream opens a stream from client to server, whose address is addr. To
// check that server has accepted the stream, openStream sends a byte and waits
// until the byte comes back.
func openStream(client, server *Transport, addr memberlist.Address) error {
	conn, err := client.DialAddressTimeout(addr, patience)
	if err != nil {
		return err
	}
	defer conn.Close()
	conn.SetDeadline(time.Now().Add(patience))
	serverDone, rejected := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(serverDone)
		select {
		case c := <-server.StreamCh():
			defer c.Close()
			io.CopyN(c, c, 1)
		case <-rejected:
		}
	}()
	if _, err = conn.Write([]byte{1}); err == nil {
		_, err = io.ReadFull(conn, make([]byte, 1))
	}
	if err != nil {
		close(rejected)
	}
	<-serverDone
	return err
}

// Load balancers open a connection and close it to check whether the port is
// open. The transport must not log a warning for that. It must log one for a
// connection with another protocol.
func TestPortCheckIsNotLogged(t *testing.T) {
	var mu sync.Mutex
	var out strings.Builder
	conf := newAuthority(t).config(t, "a")
	conf.Slog = slog.New(slog.NewTextHandler(writerFunc(func(b []byte) (int, error) {
		mu.Lock()
		defer mu.Unlock()
		return out.Write(b)
	}), nil))
	tr, err := New(conf)
	if err != nil {
		t.Fatal(err)
	}
	addr := tr.listener.Addr().String()
	for _, text := range []string{"", "", "GET / HTTP/1.1\r\n\r\n"} { // two port checks and an HTTP request
		conn, err := net.Dial("tcp", addr)
		if err != nil {
			t.Fatal(err)
		}
		io.WriteString(conn, text)
		conn.(*net.TCPConn).CloseWrite()
		io.Copy(io.Discard, conn)
		conn.Close()
	}
	warnings := func() int {
		mu.Lock()
		defer mu.Unlock()
		return strings.Count(out.String(), "\n")
	}
	for end := time.Now().Add(patience); warnings() == 0 && time.Now().Before(end); {
		time.Sleep(time.Millisecond) // the connection is closed before the warning is logged
	}
	tr.Shutdown()
	if n := warnings(); n != 1 {
		t.Errorf("%d warnings, want 1 for the HTTP request:\n%s", n, &out)
	}
}

type writerFunc func([]byte) (int, error)

func (f writerFunc) Write(b []byte) (int, error) { return f(b) }

func TestInvalidConfig(t *testing.T) {
	for want, conf := range map[string]Config{
		"must be set together": {CertFile: "node.crt"},
		"open missing":         {CertFile: "missing", KeyFile: "missing", CAFile: "missing"},
		"both TLS and":         {CertFile: "node.crt", TLS: new(tls.Config)},
		"VerifyNames needs":    {VerifyNames: true},
		"bind address":         {BindAddr: "no address"},
		"has a port":           {BindAddr: "127.0.0.1:7946"},
		"neither an IP":        {BindAddr: "127.0.0.1/8"},
		"invalid port":         {BindAddr: "127.0.0.1", BindPort: 70000},
		"names of files":       {CertFile: "node.crt", KeyFile: "-----BEGIN PRIVATE KEY-----\nsecret", CAFile: "ca.crt"},
		"set Certificates":     {TLS: new(tls.Config)},
		"set both RootCAs":     {TLS: &tls.Config{Certificates: make([]tls.Certificate, 1)}},
		"certificate is empty": {TLS: &tls.Config{Certificates: make([]tls.Certificate, 1), RootCAs: x509.NewCertPool(), ClientCAs: x509.NewCertPool()}},
		"GetConfigForClient": {TLS: &tls.Config{Certificates: make([]tls.Certificate, 1), RootCAs: x509.NewCertPool(), ClientCAs: x509.NewCertPool(),
			GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { return nil, nil }}},
		"InsecureSkipVerify": {TLS: &tls.Config{Certificates: make([]tls.Certificate, 1), InsecureSkipVerify: true}},
	} {
		if _, err := New(conf); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "secret") {
			t.Errorf("got %v, want an error with %q", err, want)
		}
	}
}

// TestAddressForms checks the addresses that people type or read from a file.
func TestAddressForms(t *testing.T) {
	for _, bind := range []string{"127.0.0.1", " 127.0.0.1\n", "localhost", "localhost."} {
		tr, addr := listen(t, Config{BindAddr: bind})
		conn, err := tr.DialTimeout(" "+addr+"\n", patience)
		if err != nil {
			t.Errorf("%q: %v", bind, err)
			continue
		}
		conn.Close()
	}
	tr, addr := listen(t, Config{BindAddr: "127.0.0.1"})
	if conn, err := tr.DialTimeout(addr, 5); err == nil {
		conn.Close() // a coarse clock has not advanced
	} else if !strings.Contains(err.Error(), "5*time.Second") {
		t.Errorf("a timeout without a unit: %v", err)
	}
	for ip, want := range map[string]string{
		"": "127.0.0.1", "10.0.0.7": "10.0.0.7", " 10.0.0.7\n": "10.0.0.7", "[2001:db8::1]": "2001:db8::1", "10.0.0.7:80": "", "host": "",
	} {
		got, _, err := tr.FinalAdvertiseAddr(ip, 7946)
		if (err == nil) != (want != "") || err == nil && got.String() != want || err != nil && !strings.Contains(err.Error(), ip) {
			t.Errorf("advertise %q: got %v, %v, want %s", ip, got, err, want)
		}
	}
}

// A node advertises a configured address with the port in the configuration of
// the Memberlist. If the transport listens on another port, it logs a warning.
func TestOtherPortIsLogged(t *testing.T) {
	var log strings.Builder
	a, _ := listen(t, Config{BindAddr: "127.0.0.1", Slog: slog.New(slog.NewTextHandler(&log, nil))})
	for _, port := range []int{0, a.Port(), 1} {
		if _, _, err := a.FinalAdvertiseAddr("127.0.0.1", port); err != nil {
			t.Error(err)
		}
		if warned := strings.Contains(log.String(), "AdvertisePort differs"); warned != (port == 1) {
			t.Errorf("port %d: the log is %q", port, log.String())
		}
	}
}
