package tcptransport

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"log/slog"
	"math/big"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

// authority is a certificate authority.
type authority struct {
	cert *x509.Certificate
	key  *ecdsa.PrivateKey
}

func newAuthority(t testing.TB) *authority {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "test"}, IsCA: true, BasicConstraintsValid: true,
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour), KeyUsage: x509.KeyUsageCertSign,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, &key.PublicKey, key)
	if err != nil {
		t.Fatal(err)
	}
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}
	return &authority{cert, key}
}

// pem returns the certificate of the authority as PEM.
func (a *authority) pem() []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: a.cert.Raw})
}

// issue returns a new certificate for the node name, and its private key. Both
// are PEM.
func (a *authority) issue(t testing.TB, name string, validFor time.Duration) (cert, key []byte) {
	t.Helper()
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	serial, _ := rand.Int(rand.Reader, big.NewInt(1<<62))
	der, err := x509.CreateCertificate(rand.Reader, &x509.Certificate{
		SerialNumber: serial, DNSNames: []string{name},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(validFor),
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}, a.cert, &private.PublicKey, a.key)
	if err != nil {
		t.Fatal(err)
	}
	keyDER, err := x509.MarshalPKCS8PrivateKey(private)
	if err != nil {
		t.Fatal(err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: keyDER})
}

// certFiles are the names of the certificate files of one node.
type certFiles struct{ cert, key, ca string }

// write writes the files: the certificate of the node, its private key, and the
// certificates of the authorities that the node trusts.
func (f certFiles) write(t testing.TB, cert, key, ca []byte) {
	t.Helper()
	for name, content := range map[string][]byte{f.cert: cert, f.key: key, f.ca: ca} {
		if err := os.WriteFile(name, content, 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

// TestRejectedCertificates opens streams from clients with different
// certificates to the same server.
func TestRejectedCertificates(t *testing.T) {
	ca, other := newAuthority(t), newAuthority(t)
	server, addr := listen(t, ca.config(t, "server"))
	serverAddr := memberlist.Address{Addr: addr, Name: "server"}

	t.Run("valid", func(t *testing.T) {
		client, _ := listen(t, ca.config(t, "client"))
		if err := openStream(client, server, serverAddr); err != nil {
			t.Error(err)
		}
	})
	t.Run("other authority", func(t *testing.T) {
		client, _ := listen(t, other.config(t, "client"))
		var unknown x509.UnknownAuthorityError
		if err := openStream(client, server, serverAddr); !errors.As(err, &unknown) {
			t.Errorf("got %v, want an unknown authority", err)
		}
	})
	t.Run("client of other authority", func(t *testing.T) {
		conf := other.config(t, "client")
		if err := os.WriteFile(conf.CAFile, ca.pem(), 0o600); err != nil { // the client accepts the server
			t.Fatal(err)
		}
		client, _ := listen(t, conf)
		if err := openStream(client, server, serverAddr); err == nil {
			t.Error("the server accepts a client of another authority")
		}
	})
	t.Run("expired", func(t *testing.T) {
		pair, err := tls.X509KeyPair(ca.issue(t, "client", -time.Minute))
		if err != nil {
			t.Fatal(err)
		}
		roots := x509.NewCertPool()
		roots.AddCert(ca.cert)
		client, _ := listen(t, Config{BindAddr: "127.0.0.1", Slog: slog.New(slog.DiscardHandler), TLS: &tls.Config{
			RootCAs: roots, ClientCAs: roots, // New does not check certificates that functions return
			GetCertificate:       func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return &pair, nil },
			GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &pair, nil },
		}})
		if err := openStream(client, server, serverAddr); err == nil {
			t.Error("the server accepts an expired certificate")
		}
	})
	t.Run("wrong name", func(t *testing.T) {
		conf := ca.config(t, "client")
		conf.VerifyNames = true
		client, _ := listen(t, conf)
		if err := openStream(client, server, memberlist.Address{Addr: addr, Name: "other"}); !errors.Is(err, errWrongName) {
			t.Errorf("got %v, want %v", err, errWrongName)
		}
		if err := openStream(client, server, serverAddr); err != nil {
			t.Errorf("with the right name: %v", err)
		}
	})
	t.Run("plain TCP", func(t *testing.T) {
		client, _ := listen(t, Config{BindAddr: "127.0.0.1", Slog: slog.New(slog.DiscardHandler)})
		if err := openStream(client, server, serverAddr); err == nil {
			t.Error("the server accepts a connection without TLS")
		}
	})
}

// replaceFiles replaces the certificate files of a node. issuer signs the new
// certificate, and trusted contains the certificates of the authorities that
// the node trusts. The next connection uses the new files.
func replaceFiles(t *testing.T, tr *Transport, conf Config, issuer *authority, trusted []byte) {
	t.Helper()
	cert, key := issuer.issue(t, "renewed", time.Hour)
	certFiles{conf.CertFile, conf.KeyFile, conf.CAFile}.write(t, cert, key, trusted)
	forceReload(tr)
}

// forceReload makes the next connection read the files again, even if
// reloadInterval has not passed.
func forceReload(tr *Transport) {
	tr.tls.mu.Lock()
	defer tr.tls.mu.Unlock()
	tr.tls.lastRead = time.Time{}
}

// TestRenewal replaces the certificate authority of two nodes, in the steps
// that the package documentation describes.
func TestRenewal(t *testing.T) {
	ca, next := newAuthority(t), newAuthority(t)
	serverConf, clientConf := ca.config(t, "server"), ca.config(t, "client")
	server, addr := listen(t, serverConf)
	client, _ := listen(t, clientConf)
	// wantConnect checks whether the client can open a stream to the server.
	wantConnect := func(want bool, when string) {
		t.Helper()
		if err := openStream(client, server, memberlist.Address{Addr: addr}); (err == nil) != want {
			t.Errorf("%s: got %v, want success: %v", when, err, want)
		}
	}
	wantConnect(true, "before the renewal")
	both := append(ca.pem(), next.pem()...)
	replaceFiles(t, server, serverConf, ca, both)
	replaceFiles(t, client, clientConf, ca, both)
	wantConnect(true, "while both authorities are trusted")
	replaceFiles(t, server, serverConf, next, both)
	wantConnect(true, "with a server certificate of the new authority")
	replaceFiles(t, server, serverConf, next, next.pem())
	wantConnect(false, "with a client certificate of the removed authority")
	replaceFiles(t, client, clientConf, next, next.pem())
	wantConnect(true, "after both nodes were renewed")
	if err := os.WriteFile(serverConf.CertFile, []byte("not a certificate"), 0o600); err != nil {
		t.Fatal(err)
	}
	forceReload(server)
	wantConnect(true, "with an invalid file, which must not replace the certificate")
}

// TestRenewalUnderTraffic replaces the certificates and then the authority of
// two nodes. After each step, packets and streams must still arrive.
func TestRenewalUnderTraffic(t *testing.T) {
	ca, next := newAuthority(t), newAuthority(t)
	aConf, bConf := ca.config(t, "a"), ca.config(t, "b")
	a, _ := listen(t, aConf)
	b, bAddr := listen(t, bConf)
	wantTraffic := func(when string) {
		t.Helper()
		for range 50 {
			sendPacket(t, a, b, bAddr, when)
		}
		if err := openStream(a, b, memberlist.Address{Addr: bAddr}); err != nil {
			t.Errorf("%s: %v", when, err)
		}
	}
	both := append(ca.pem(), next.pem()...)
	wantTraffic("before the renewal")
	for _, step := range []struct {
		issuer  *authority
		trusted []byte
		when    string
	}{
		{ca, ca.pem(), "with new certificates"},
		{ca, both, "with another authority"}, // trusted in addition to the old one
		{next, both, "with certificates of the new authority"},
		{next, next.pem(), "without the old authority"},
	} {
		replaceFiles(t, a, aConf, step.issuer, step.trusted)
		wantTraffic(step.when + " on one node")
		replaceFiles(t, b, bConf, step.issuer, step.trusted)
		wantTraffic(step.when)
	}
}

// TestRemovedAuthority checks that a node closes its packet connection to a
// peer when it no longer trusts the authority of the peer.
func TestRemovedAuthority(t *testing.T) {
	ca, next := newAuthority(t), newAuthority(t)
	conf := ca.config(t, "server")
	server, addr := listen(t, conf)
	client, _ := listen(t, ca.config(t, "client"))
	sendPacket(t, client, server, addr, "before")
	replaceFiles(t, server, conf, next, next.pem())
	server.tls.reload()
	server.mu.Lock()
	defer server.mu.Unlock()
	if n := len(server.conns); n != 0 {
		t.Errorf("%d packet connections of the removed authority are open", n)
	}
}

// TestExpiredConnection checks that two nodes close their packet connection
// when the certificate of one of them expires.
func TestExpiredConnection(t *testing.T) {
	longtest.Require(t)
	t.Parallel()
	ca := newAuthority(t)
	server, addr := listen(t, ca.config(t, "server"))
	var client *Transport
	for lifetime := 2 * time.Second; ; lifetime *= 2 { // on a busy computer, it may be over before the handshake
		conf := ca.config(t, "client")
		cert, key := ca.issue(t, "client", lifetime)
		certFiles{conf.CertFile, conf.KeyFile, conf.CAFile}.write(t, cert, key, ca.pem())
		client, _ = listen(t, conf)
		_, err := client.connTo(t.Context(), peerKey{addr: addr})
		if err == nil {
			break
		}
		if lifetime > patience/2 {
			t.Fatal(err)
		}
	}
	for _, tr := range []*Transport{client, server} {
		for deadline := time.Now().Add(patience); ; time.Sleep(10 * time.Millisecond) {
			tr.mu.Lock()
			n := len(tr.conns)
			tr.mu.Unlock()
			if n == 0 {
				break
			}
			if time.Now().After(deadline) {
				t.Fatal("a connection is open after the certificate has expired")
			}
		}
	}
}

// TestOwnVerification uses a Config.TLS that verifies peers with functions of
// its own, as go-spiffe does. They must be called for each connection, also if
// it resumes a session.
func TestOwnVerification(t *testing.T) {
	ca := newAuthority(t)
	var verified, resumed atomic.Int32
	errRejected := errors.New("rejected by the function")
	var allowed atomic.Bool
	allowed.Store(true)
	config := func(name string) Config {
		cert, key := ca.issue(t, name, time.Hour)
		pair, err := tls.X509KeyPair(cert, key)
		if err != nil {
			t.Fatal(err)
		}
		return Config{BindAddr: "127.0.0.1", Slog: slog.New(slog.DiscardHandler), TLS: &tls.Config{
			Certificates:       []tls.Certificate{pair},
			InsecureSkipVerify: true,
			VerifyPeerCertificate: func(raw [][]byte, _ [][]*x509.Certificate) error {
				verified.Add(1)
				if !allowed.Load() {
					return errRejected
				}
				leaf, err := x509.ParseCertificate(raw[0])
				if err != nil {
					return err
				}
				return leaf.CheckSignatureFrom(ca.cert)
			},
			VerifyConnection: func(s tls.ConnectionState) error {
				if s.DidResume {
					resumed.Add(1)
				}
				return nil
			},
		}}
	}
	server, addr := listen(t, config("server"))
	client, _ := listen(t, config("client"))
	serverAddr := memberlist.Address{Addr: addr}
	for range 2 {
		if err := openStream(client, server, serverAddr); err != nil {
			t.Fatal(err)
		}
	}
	// The two nodes make three handshakes: a full one for the packet
	// connection, and one for each stream, which resumes the session. Each end
	// verifies each handshake.
	if verified.Load() != 6 || resumed.Load() != 4 {
		t.Errorf("%d verifications, %d of resumed sessions; want 6 and 4", verified.Load(), resumed.Load())
	}
	allowed.Store(false)
	if err := openStream(client, server, serverAddr); !errors.Is(err, errRejected) {
		t.Errorf("a resumed session: got %v, want %v", err, errRejected)
	}
}

// TestDocumentedCommands runs the openssl commands in the package documentation
// and connects two nodes with the certificate that they create.
func TestDocumentedCommands(t *testing.T) {
	longtest.RequireProgram(t, "openssl")
	doc, err := os.ReadFile("doc.go")
	if err != nil {
		t.Fatal(err)
	}
	dir, commands := t.TempDir(), 0
	for line := range strings.Lines(string(doc)) {
		command, found := strings.CutPrefix(line, "//\topenssl ")
		if !found {
			continue
		}
		commands++
		run := exec.Command("openssl", strings.Fields(command)...)
		run.Dir = dir
		if out, err := run.CombinedOutput(); err != nil {
			if strings.Contains(string(out), "nrecognized") || strings.Contains(string(out), "nknown option") {
				t.Skipf("this openssl is too old: %s", out)
			}
			t.Fatalf("openssl %s: %v\n%s", command, err, out)
		}
	}
	if commands != 2 {
		t.Fatalf("found %d commands, want 2", commands)
	}
	conf := Config{
		BindAddr: "127.0.0.1", Slog: slog.New(slog.DiscardHandler), VerifyNames: true,
		CertFile: filepath.Join(dir, "node.crt"), KeyFile: filepath.Join(dir, "node.key"), CAFile: filepath.Join(dir, "ca.crt"),
	}
	a, _ := listen(t, conf)
	b, addr := listen(t, conf)
	if err := openStream(a, b, memberlist.Address{Addr: addr, Name: "node"}); err != nil {
		t.Error(err)
	}
}

// handshakeCounter counts the TLS handshakes between transports. Both ends of a
// connection count its handshake.
type handshakeCounter struct{ full, resumed atomic.Int32 }

// watch counts the handshakes of tr from now on.
func (c *handshakeCounter) watch(tr *Transport) {
	if tr.tls == nil {
		return
	}
	tr.tls.base.VerifyConnection = func(s tls.ConnectionState) error {
		if s.DidResume {
			c.resumed.Add(1)
		} else {
			c.full.Add(1)
		}
		return nil
	}
}

// count returns the number of handshakes if both ends of all connections are
// watched.
func (c *handshakeCounter) count() (full, resumed int) {
	return int(c.full.Load()) / 2, int(c.resumed.Load()) / 2
}

// TestOneFullHandshake checks that two nodes make only one full handshake for
// all streams and packets in both directions. It does not matter whether they
// begin with a stream or with a packet.
func TestOneFullHandshake(t *testing.T) {
	ca := newAuthority(t)
	wantStream := func(t *testing.T, from, to *Transport, addr, name string) {
		t.Helper()
		if err := openStream(from, to, memberlist.Address{Addr: addr, Name: name}); err != nil {
			t.Fatal(err)
		}
	}
	for _, first := range []string{"stream", "packet"} {
		t.Run(first, func(t *testing.T) {
			aConf, bConf := ca.config(t, "a"), ca.config(t, "b")
			aConf.VerifyNames, bConf.VerifyNames = true, true
			a, aAddr := listen(t, aConf)
			b, bAddr := listen(t, bConf)
			var handshakes handshakeCounter
			handshakes.watch(a)
			handshakes.watch(b)
			if first == "stream" { // as in a Join, which does not know the name of the member
				wantStream(t, a, b, bAddr, "")
			} else {
				sendPacket(t, a, b, bAddr, "first")
			}
			for range 3 {
				sendPacket(t, b, a, aAddr, "from b")
				wantStream(t, b, a, aAddr, "a")
				sendPacket(t, a, b, bAddr, "from a")
				wantStream(t, a, b, bAddr, "b")
			}
			if full, resumed := handshakes.count(); full != 1 || resumed < 6 {
				t.Errorf("%d full handshakes and %d resumed sessions, want 1 and one for each stream", full, resumed)
			}
		})
	}
}
