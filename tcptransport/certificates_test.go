package tcptransport

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"log/slog"
	"math/big"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf16"

	"github.com/memberlist/memberlist"
)

// inUTF16 encodes text as Notepad and PowerShell do.
func inUTF16(text string) string {
	b := []byte{0xff, 0xfe}
	for _, unit := range utf16.Encode([]rune(text)) {
		b = append(b, byte(unit), byte(unit>>8))
	}
	return string(b)
}

// der returns the content of the first block of a PEM file.
func der(text string) string {
	block, _ := pem.Decode([]byte(text))
	return string(block.Bytes)
}

// TestCertificateForms writes the three files in the forms in which people save
// them, and joins a node whose files are clean.
func TestCertificateForms(t *testing.T) {
	ca, other := newAuthority(t), newAuthority(t)
	server, addr := listen(t, ca.config(t, "server"))
	both := x509.NewCertPool()
	both.AddCert(ca.cert)
	both.AddCert(other.cert)
	certPEM, keyPEM := ca.issue(t, "client", time.Hour)
	cert, key, own, foreign := string(certPEM), string(keyPEM), string(ca.pem()), string(other.pem())
	for form, change := range map[string]func(string) string{
		"clean":                     func(s string) string { return s },
		"byte order mark":           func(s string) string { return "\ufeff" + s },
		"UTF-16":                    inUTF16,
		"CRLF":                      func(s string) string { return strings.ReplaceAll(s, "\n", "\r\n") },
		"indented":                  func(s string) string { return "  " + strings.ReplaceAll(s, "\n", "\n  ") },
		"\\n instead of line ends":  func(s string) string { return strings.ReplaceAll(s, "\n", `\n`) },
		"spaces instead of lines":   func(s string) string { return strings.ReplaceAll(s, "\n", " ") },
		"text before and after":     func(s string) string { return "subject=node\n" + s + "bag attributes" },
		"no line end between":       func(s string) string { return strings.ReplaceAll(s, "-----\n-----", "----------") },
		"everything in one file":    func(string) string { return foreign + own + key + cert },
		"everything, other order":   func(string) string { return cert + key + foreign + own },
		"DER":                       func(s string) string { return der(s) },
		"no line end after the end": strings.TrimSpace,
	} {
		t.Run(form, func(t *testing.T) {
			conf := ca.config(t, "client")
			authorities := change(own + foreign)
			certFiles{conf.CertFile, conf.KeyFile, conf.CAFile}.write(t, []byte(change(cert)), []byte(change(key)), []byte(authorities))
			client, _ := listen(t, conf)
			if err := openStream(client, server, memberlist.Address{Addr: addr}); err != nil {
				t.Error(err)
			}
			if want := !strings.HasPrefix(form, "everything") && form != "DER"; want && !client.tls.roots.Equal(both) {
				t.Error("an authority is missing")
			}
		})
	}
}

// TestLargeBundle reads as many authorities as an operating system has, from
// the same file as the certificate of the node. Only the authority of this
// certificate may be sent to other nodes: crypto/tls refuses long chains.
func TestLargeBundle(t *testing.T) {
	t.Parallel()
	ca := newAuthority(t)
	conf := ca.config(t, "node")
	cert, key := ca.issue(t, "node", time.Hour)
	var bundle []byte
	for range 150 {
		bundle = append(bundle, newAuthority(t).pem()...)
	}
	bundle = slices.Concat(bundle, ca.pem(), cert)
	certFiles{conf.CertFile, conf.KeyFile, conf.CAFile}.write(t, bundle, key, bundle)
	conf.CertFile += "\n" // as read from another file
	server, addr := listen(t, conf)
	client, _ := listen(t, ca.config(t, "client"))
	if err := openStream(client, server, memberlist.Address{Addr: addr}); err != nil {
		t.Error(err)
	}
	if n := len(server.tls.cert.Certificate); n > 2 {
		t.Errorf("the chain has %d certificates", n)
	}
}

// issueWith returns a certificate of an authority that change has modified, and
// its private key.
func (a *authority) issueWith(t *testing.T, change func(*x509.Certificate)) (cert, key string) {
	t.Helper()
	private, err := ecdsa.GenerateKey(a.key.Curve, rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{SerialNumber: big.NewInt(2), NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour)}
	change(template)
	raw, err := x509.CreateCertificate(rand.Reader, template, a.cert, &private.PublicKey, a.key)
	if err != nil {
		t.Fatal(err)
	}
	keyDER, err := x509.MarshalECPrivateKey(private)
	if err != nil {
		t.Fatal(err)
	}
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: raw})), string(pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: keyDER}))
}

// TestUnusableCertificates checks that New names the file and the cause.
func TestUnusableCertificates(t *testing.T) {
	ca := newAuthority(t)
	certPEM, keyPEM := ca.issue(t, "node", time.Hour)
	cert, key, own := string(certPEM), string(keyPEM), string(ca.pem())
	otherKey := func() string { _, k := ca.issue(t, "node", time.Hour); return string(k) }()
	//lint:ignore SA1019 openssl still writes this format
	locked, err := x509.EncryptPEMBlock(rand.Reader, "EC PRIVATE KEY", []byte(der(key)), []byte("secret"), x509.PEMCipherAES256)
	if err != nil {
		t.Fatal(err)
	}
	expired, expiredKey := ca.issueWith(t, func(c *x509.Certificate) { c.NotAfter = time.Now().Add(-time.Minute) })
	future, futureKey := ca.issueWith(t, func(c *x509.Certificate) { c.NotBefore = time.Now().Add(30 * time.Minute) })
	onlyServer, onlyServerKey := ca.issueWith(t, func(c *x509.Certificate) { c.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth} })
	for name, test := range map[string]struct{ cert, key, ca, want string }{
		"key with a passphrase":        {cert, string(pem.EncodeToMemory(locked)), own, "/key: the private key is encrypted"},
		"PKCS #8 with a passphrase":    {cert, strings.ReplaceAll(key, "PRIVATE", "ENCRYPTED PRIVATE"), own, "/key: the private key is encrypted"},
		"key of another certificate":   {cert, otherKey, own, "does not match"},
		"files exchanged":              {key, cert, own, "/crt: it contains no certificate"},
		"files in DER exchanged":       {cert, der(cert), own, "/key: it contains no private key"},
		"empty":                        {cert, key, "", "/ca: it contains no certificate"},
		"PKCS #12":                     {"\x30\x82\x01\x00\x02\x01\x03" + strings.Repeat("x", 253), key, own, "/crt: it is a PKCS #12 file"},
		"second authority cut off":     {cert, key, own + own[:100], "/ca: a block has no end"},
		"second authority damaged":     {cert, key, own + strings.Replace(own, "M", "!", 1), "/ca: block 2 is damaged"},
		"expired":                      {expired, expiredKey, own, "/crt: x509: certificate has expired"},
		"not valid yet":                {future, futureKey, own, "/crt: x509: certificate has expired or is not yet valid"},
		"only for servers":             {onlyServer, onlyServerKey, own, "/crt: the certificate must permit both serverAuth and clientAuth"},
		"second authority is no X.509": {cert, key, own + strings.ReplaceAll(key, "PRIVATE KEY", "CERTIFICATE"), "/ca: certificate 2"},
	} {
		conf := ca.config(t, "node")
		certFiles{conf.CertFile, conf.KeyFile, conf.CAFile}.write(t, []byte(test.cert), []byte(test.key), []byte(test.ca))
		if tr, err := New(conf); err == nil {
			tr.Shutdown()
			t.Errorf("%s: no error", name)
		} else if !strings.Contains(filepath.ToSlash(err.Error()), test.want) {
			t.Errorf("%s: got %v, want %q", name, err, test.want)
		}
	}
}

// TestShortKeyInDER reads a key whose length in ASN.1 is a single byte.
func TestShortKeyInDER(t *testing.T) {
	ca := newAuthority(t)
	cert, key := ca.issueWith(t, func(*x509.Certificate) {})
	if len(der(key)) >= 128 {
		t.Fatalf("the key has %d bytes", len(der(key)))
	}
	conf := ca.config(t, "node")
	certFiles{conf.CertFile, conf.KeyFile, conf.CAFile}.write(t, []byte(der(cert)), []byte(der(key)), ca.pem())
	listen(t, conf)
}

// TestClockOfIssuerIsAhead checks that a certificate that has just been issued
// is accepted by its own node, and by the other end in both directions.
func TestClockOfIssuerIsAhead(t *testing.T) {
	ca := newAuthority(t)
	cert, key := ca.issueWith(t, func(c *x509.Certificate) { c.NotBefore = time.Now().Add(4 * time.Minute) })
	conf := ca.config(t, "new")
	certFiles{conf.CertFile, conf.KeyFile, conf.CAFile}.write(t, []byte(cert), []byte(key), ca.pem())
	fresh, toFresh := listen(t, conf)
	server, toServer := listen(t, ca.config(t, "server"))
	client, _ := listen(t, ca.config(t, "client"))
	if err := openStream(fresh, server, memberlist.Address{Addr: toServer}); err != nil {
		t.Error("as a client:", err)
	}
	if err := openStream(client, fresh, memberlist.Address{Addr: toFresh}); err != nil {
		t.Error("as a server:", err)
	}
}

// TestUntrustedOwnAuthority checks that a node warns if it does not trust the
// authority of its own certificate.
func TestUntrustedOwnAuthority(t *testing.T) {
	ca, other := newAuthority(t), newAuthority(t)
	conf := ca.config(t, "node")
	cert, key := other.issue(t, "node", time.Hour)
	certFiles{conf.CertFile, conf.KeyFile, conf.CAFile}.write(t, cert, key, ca.pem())
	var log bytes.Buffer
	conf.Slog = slog.New(slog.NewTextHandler(&log, nil))
	if tr, _ := listen(t, conf); !strings.Contains(log.String(), "does not trust the authority of its own certificate") {
		t.Errorf("the log of port %d is %q", tr.Port(), log.String())
	}
}

// TestServerName checks that Config.TLS.ServerName is verified at both ends.
func TestServerName(t *testing.T) {
	ca := newAuthority(t)
	roots := x509.NewCertPool()
	roots.AddCert(ca.cert)
	node := func(name, serverName string) (*Transport, memberlist.Address) {
		pair, err := tls.X509KeyPair(ca.issue(t, name, time.Hour))
		if err != nil {
			t.Fatal(err)
		}
		tr, addr := listen(t, Config{BindAddr: "127.0.0.1", Slog: slog.New(slog.DiscardHandler),
			TLS: &tls.Config{Certificates: []tls.Certificate{pair}, RootCAs: roots, ClientCAs: roots, ServerName: serverName}})
		return tr, memberlist.Address{Addr: addr}
	}
	a, _ := node("members.internal", "members.internal")
	b, toB := node("members.internal", "members.internal")
	other, toOther := node("web.internal", "") // accepts every name
	if err := openStream(a, b, toB); err != nil {
		t.Errorf("two members: %v", err)
	}
	if err := openStream(a, other, toOther); err == nil {
		t.Error("a member accepts another service as a server")
	}
	if err := openStream(other, b, toB); err == nil {
		t.Error("a member accepts another service as a client")
	}
}
