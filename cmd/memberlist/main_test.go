package main

import (
	"bufio"
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"errors"
	"io"
	"log/slog"
	"math/big"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/core/wire"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/status"
	"github.com/memberlist/memberlist/tcptransport"
)

func TestMain(m *testing.M) {
	longtest.WaitTogether()
	m.Run()
}

// secretKey is the encryption key of the nodes.
var secretKey = []byte("0123456789abcdef")

// localConfig returns the configuration of a node on loopback. Its timeouts are
// those of a LAN, because the computer may be busy.
func localConfig(name string) *memberlist.Config {
	conf := memberlist.DefaultLANConfig()
	conf.Name, conf.BindAddr, conf.BindPort, conf.LogOutput = name, "127.0.0.1", 0, io.Discard
	return conf
}

// startCluster starts a cluster of two nodes, a and b, with encryption and a
// label. It also returns the flags that the program needs for this cluster.
func startCluster(t *testing.T, tweaks ...func(*memberlist.Config)) (a, b *memberlist.Memberlist, flags []string) {
	t.Helper()
	a, b = startNode(t, "a", tweaks...), startNode(t, "b", tweaks...)
	if _, err := b.Join([]string{a.LocalNode().Address()}); err != nil {
		t.Fatal(err)
	}
	// Join may return before a has added b.
	for limit := time.Now().Add(time.Minute); a.NumMembers() < 2; {
		if time.Now().After(limit) {
			t.Fatal("the first node does not know the second")
		}
		time.Sleep(time.Millisecond)
	}
	keyFile := filepath.Join(t.TempDir(), "keys")
	if err := os.WriteFile(keyFile, []byte(base64.StdEncoding.EncodeToString(secretKey)+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	return a, b, []string{"-label", "test", "-key-file", keyFile}
}

// startNode starts a node that has not joined a cluster. Its metadata contains
// a control sequence that clears a terminal.
func startNode(t *testing.T, name string, tweaks ...func(*memberlist.Config)) *memberlist.Memberlist {
	t.Helper()
	conf := localConfig(name)
	conf.SecretKey, conf.Label, conf.Meta = secretKey, "test", []byte("role=web\x1b[2J")
	for _, tweak := range tweaks {
		tweak(conf)
	}
	m, err := memberlist.Create(conf)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { m.Shutdown() })
	return m
}

// output runs the program with args and returns what it prints.
func output(t *testing.T, args ...string) string {
	t.Helper()
	var out bytes.Buffer
	if err := run(t.Context(), args, &out, io.Discard); err != nil {
		t.Fatalf("memberlist %s: %v", strings.Join(args, " "), err)
	}
	return out.String()
}

// TestMembers checks the output of the command members. The command must not
// add a member to the cluster.
func TestMembers(t *testing.T) {
	node, _, flags := startCluster(t)
	addr := node.LocalNode().Address()
	text := output(t, append([]string{"members", addr}, flags...)...)
	// The escape character in the metadata must be printed as \x1b.
	want := regexp.MustCompile(`^NAME +ADDRESS +STATE +RTT +METADATA\na +` + addr + ` +alive +\d\S*s +"?role=web\\+x1b\[2J"?\nb +127\S+ +alive +\d\S*s +\S+\n$`)
	if !want.MatchString(text) {
		t.Errorf("got\n%s", text)
	}
	if text := output(t, append([]string{"members", "-json", addr}, flags...)...); !strings.Contains(text, `"name":"b"`) {
		t.Errorf("got %s", text)
	}
	if n := node.NumMembers(); n != 2 {
		t.Errorf("the node has %d members afterwards", n)
	}
	if err := run(t.Context(), []string{"members", addr, "-timeout", "1s"}, io.Discard, io.Discard); err == nil {
		t.Error("no error without the key")
	}
}

// TestPing pings node a without a name and with the name a. Node a must not
// answer a ping with another name.
func TestPing(t *testing.T) {
	t.Parallel()
	node, _, flags := startCluster(t)
	addr := node.LocalNode().Address()
	for _, args := range [][]string{{"ping", addr}, {"ping", addr, "a"}} {
		if text := output(t, append(args, flags...)...); !strings.HasSuffix(text, "s\n") { // the unit of the round-trip time
			t.Errorf("got %s", text)
		}
	}
	args := append([]string{"ping", addr, "other", "-timeout", "100ms"}, flags...)
	if err := run(t.Context(), args, io.Discard, io.Discard); err == nil || !strings.Contains(err.Error(), "no answer") {
		t.Errorf("a ping for another node: %v", err)
	}
}

// TestPingWithoutEncryption pings a node that does not encrypt its messages. It
// must answer although the pings are not from a member.
func TestPingWithoutEncryption(t *testing.T) {
	m, err := memberlist.Create(localConfig("a"))
	if err != nil {
		t.Fatal(err)
	}
	defer m.Shutdown()
	addr := m.LocalNode().Address()
	for _, args := range [][]string{{addr}, {addr, "a"}, {"a/" + addr}, {addr, "-timeout", "0"}} {
		output(t, append([]string{"ping"}, args...)...)
	}
}

// TestWatch checks that the command watch first prints the members a and b. It
// must print another line when b leaves.
func TestWatch(t *testing.T) {
	t.Parallel()
	a, b, flags := startCluster(t)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	r, w := io.Pipe()
	done := make(chan error, 1)
	go func() {
		done <- run(ctx, append([]string{"watch", a.LocalNode().Address()}, flags...), w, io.Discard)
		w.Close()
	}()
	lines := bufio.NewScanner(r)
	for _, want := range []string{" a is alive at ", " b is alive at ", " b has left"} {
		if !lines.Scan() || !strings.Contains(lines.Text(), want) {
			t.Fatalf("instead of %q: %q", want, lines.Text())
		}
		if want == " b is alive at " {
			if err := b.Leave(time.Minute); err != nil {
				t.Fatal(err)
			}
		}
	}
	cancel()
	if err := <-done; err != nil {
		t.Error(err)
	}
}

// statusPage returns the address of the status page of a node, without http://.
func statusPage(t *testing.T, node *memberlist.Memberlist) string {
	t.Helper()
	mux := http.NewServeMux()
	mux.Handle("/debug/members/", status.Handler(node))
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	return strings.TrimPrefix(server.URL, "http://") + "/debug/members"
}

// Asking a node must not give it a problem, which would fire an alert.
func TestExplainAtPortCausesNoProblem(t *testing.T) {
	node, _, flags := startCluster(t)
	if text := output(t, append([]string{"explain", node.LocalNode().Address(), "b"}, flags...)...); !strings.HasPrefix(text, "b is ") {
		t.Errorf("got %s", text)
	}
	for _, p := range node.Problems() {
		if p.Code == "wrong_label" {
			t.Errorf("the node reports: %s", p.Text)
		}
	}
}

// TestExplain checks the command explain with and without a slash at the end of
// the URL, and without http://.
func TestExplain(t *testing.T) {
	node, _, _ := startCluster(t)
	page := statusPage(t, node)
	for _, url := range []string{page, "http://" + page, page + "/"} {
		if text := output(t, "explain", url, "b"); !strings.HasPrefix(text, "b has been alive for ") {
			t.Errorf("got %s", text)
		}
	}
	if text := output(t, "explain", "-json", page, "b"); !strings.Contains(text, `"explanation":"b has been alive for`) || !strings.Contains(text, "b joined") {
		t.Errorf("as JSON: %s", text)
	}
}

// TestMembersOfPage reads the members from a status page, whose URL may lack
// http://. It must also name the cause of a failure.
func TestMembersOfPage(t *testing.T) {
	t.Parallel()
	a, b, _ := startCluster(t, func(c *memberlist.Config) { // detects the failure early
		c.ProbeInterval, c.ProbeTimeout = 200*time.Millisecond, 100*time.Millisecond
	})
	page := statusPage(t, a)
	for _, url := range []string{page, "http://" + page} {
		if text := output(t, "members", url); !strings.Contains(text, "role=web") {
			t.Errorf("%s: got %s", url, text)
		}
	}
	b.Shutdown()
	for limit := time.Now().Add(time.Minute); ; time.Sleep(10 * time.Millisecond) {
		text := output(t, "members", "-state", "dead", page)
		if strings.Contains(text, "the process") {
			break
		}
		if time.Now().After(limit) {
			t.Fatalf("the cause of the failure is not shown:\n%s", text)
		}
	}
	r, w := io.Pipe()
	defer r.Close()
	go run(t.Context(), []string{"watch", "-state", "dead", page}, w, io.Discard)
	if line, err := bufio.NewReader(r).ReadString('\n'); !strings.Contains(line, " b is dead (the process") {
		t.Errorf("watch does not show the cause: %q, %v", line, err)
	}
}

// TestNear sorts by the distance from b, as soon as both nodes have coordinates.
func TestNear(t *testing.T) {
	t.Parallel()
	a, _, flags := startCluster(t)
	want := regexp.MustCompile(`DISTANCE.*\nb +\S+ +alive +\S+ +- .*\na +\S+ +alive +\S+ +\d\S*s `)
	for limit := time.Now().Add(time.Minute); ; time.Sleep(100 * time.Millisecond) {
		var out strings.Builder
		err := run(t.Context(), append([]string{"members", "-near", "b", a.LocalNode().Address()}, flags...), &out, io.Discard)
		if want.MatchString(out.String()) {
			break
		}
		if time.Now().After(limit) {
			t.Fatalf("%v\n%s", err, out.String())
		}
	}
}

// TestFilters selects members by state, name and metadata.
func TestFilters(t *testing.T) {
	node, _, flags := startCluster(t)
	for _, tc := range []struct{ flag, value, want string }{
		{"-state", "alive,dead", "a b"}, {"-state", "dead", ""}, {"-state", "Alive", "a b"},
		{"-name", "b", "b"}, {"-name", "[ab]*", "a b"}, {"-name", "x*", ""},
		{"-meta", "role=web", "a b"}, {"-meta", "role=db", ""},
	} {
		var rows []row
		text := output(t, append([]string{"members", "-json", tc.flag, tc.value, node.LocalNode().Address()}, flags...)...)
		if err := json.Unmarshal([]byte(text), &rows); err != nil {
			t.Fatal(err)
		}
		var names []string
		for _, m := range rows {
			names = append(names, m.Name)
		}
		if got := strings.Join(names, " "); got != tc.want {
			t.Errorf("%s %s selects %q, want %q", tc.flag, tc.value, got, tc.want)
		}
	}
}

// TestHints omits flags, and passes addresses of other servers. The error must
// say what to change.
func TestHints(t *testing.T) {
	t.Parallel()
	node, _, flags := startCluster(t)
	addr, page := node.LocalNode().Address(), statusPage(t, node)
	httpAddr, _, _ := strings.Cut(page, "/")
	files := certificates(t)
	secure, others := startSecure(t, files), certificates(t)
	plain := startNode(t, "plain", func(c *memberlist.Config) { c.SecretKey = nil }).LocalNode().Address()
	other := filepath.Join(t.TempDir(), "other")
	if err := os.WriteFile(other, []byte(strings.Repeat("ab", 16)), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, tc := range []struct {
		args []string
		want string
	}{
		{[]string{"members", "-label", "test", addr}, "-key-file"},
		{[]string{"remove", "-label", "test", "-key-file", "", addr, "b"}, "-key-file is missing or empty"},
		{append([]string{"members", "-label", "", addr}, flags[2:]...), "-label is missing or empty"},
		{[]string{"members", "-label", "test", "-key-file", other, addr}, "another key"},
		{append([]string{"members", addr}, flags[2:]...), "-label"},
		{append([]string{"members", httpAddr}, flags...), "is an HTTP server"},
		{[]string{"members", "-timeout", "1s", httpAddr}, "is an HTTP server"}, // which waits for more of the request
		{[]string{"members", secure}, "-tls-ca FILE"},
		{[]string{"members", "-tls-ca", files.ca, secure}, "-tls-cert"},
		{[]string{"ping", "-label", "test", "-timeout", "1s", addr}, "-key-file"},
		{[]string{"explain", "http://" + addr, "b"}, "This is no HTTP server"},
		{append([]string{"ping", "-timeout", "1s", addr, "other"}, flags...), "another name"},
		{append([]string{"members", "-tcp", addr}, flags...), "omit -tcp"},
		{append([]string{"members", plain}, flags...), "omit -key-file"},
		{[]string{"members", "-tls-ca", others.ca, "-tls-cert", files.cert, "-tls-key", files.key, secure}, "not from an authority"},
		{[]string{"members", "-tls-ca", files.ca, "-tls-cert", others.cert, "-tls-key", others.key, secure}, "refuses the certificate"},
		{append([]string{"problems", addr}, flags...), "URL of a status page"},
		{[]string{"explain", "-timeout", "2s", httpAddr, "b"}, "/debug/members/"},
		{[]string{"members", "http://" + httpAddr}, "404"},
		{[]string{"ready", "http://" + httpAddr}, "this port and path"},
	} {
		err := run(t.Context(), tc.args, io.Discard, io.Discard)
		if err == nil || !strings.Contains(err.Error(), tc.want) {
			t.Errorf("%v: no %q in: %v", tc.args, tc.want, err)
		}
	}
}

// certificates writes a certificate that is its own authority, and its key.
func certificates(t *testing.T) tlsFiles {
	t.Helper()
	return certificatesOf(t, "")
}

// certificatesOf is certificates for an authority with a name.
func certificatesOf(t *testing.T, authority string) tlsFiles {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), DNSNames: []string{"a"}, NotAfter: time.Now().Add(time.Hour),
		Subject: pkix.Name{CommonName: authority}, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1), net.IPv6loopback},
		IsCA: true, BasicConstraintsValid: true,
	}
	cert, err := x509.CreateCertificate(rand.Reader, template, template, &key.PublicKey, key)
	if err != nil {
		t.Fatal(err)
	}
	private, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	folder := t.TempDir()
	files := tlsFiles{ca: folder + "/cert.pem", cert: folder + "/cert.pem", key: folder + "/key.pem"}
	for name, block := range map[string]*pem.Block{files.cert: {Type: "CERTIFICATE", Bytes: cert}, files.key: {Type: "PRIVATE KEY", Bytes: private}} {
		if err := os.WriteFile(name, pem.EncodeToMemory(block), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return files
}

// startSecure starts a node that uses TLS, and returns its address.
func startSecure(t *testing.T, files tlsFiles) string {
	t.Helper()
	transport, err := tcptransport.New(tcptransport.Config{
		BindAddr: "127.0.0.1", CAFile: files.ca, CertFile: files.cert, KeyFile: files.key, Slog: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		t.Fatal(err)
	}
	conf := localConfig("a")
	conf.Transport = transport
	m, err := memberlist.Create(conf)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { m.Shutdown() })
	return m.LocalNode().Address()
}

func TestMembersWithTLS(t *testing.T) {
	files := certificates(t)
	addr := startSecure(t, files)
	text := output(t, "members", "-tls-ca", files.ca, "-tls-cert", files.cert, "-tls-key", files.key, addr)
	if !strings.Contains(text, addr+"  alive") {
		t.Errorf("got %s", text)
	}
	output(t, "ping", "-tls-ca", files.ca, "-tls-cert", files.cert, "-tls-key", files.key, addr)
}

func TestVersion(t *testing.T) {
	if text := output(t, "version"); !strings.HasPrefix(text, "memberlist ") || !strings.Contains(text, runtime.Version()) {
		t.Errorf("got %s", text)
	}
}

// TestWrongArguments checks that the program says what is wrong, before the
// usage.
func TestWrongArguments(t *testing.T) {
	for args, want := range map[string]string{
		"":                        "usage",
		"members":                 "members needs 1 argument",
		"members a b":             `"b"`,
		"get a m":                 "usage: memberlist get [flags] ADDRESS MAP KEY",
		"explain a":               "explain needs 2 arguments",
		"other a":                 `unknown command "other"`,
		"ping -other a":           "not defined: -other",
		"-json members a":         "the command must come before the flag -json",
		"members -state failed a": "the states are alive",
		"members -timeout 5 a":    "the unit is missing: write 5s",
		"members -name [ a":       "syntax error in pattern",
		"ping http://a/members/":  "the address of a node, not the URL",

		"keys a":                     "-key-file with the current key of the cluster is missing or empty",
		"keys -key-file k a new":     `unknown change "new"`,
		"keys -key-file k a list f":  "list needs no file",
		"keys -key-file k a use":     "use needs a file",
		"keys -key-file k a use f g": "use takes one file",
	} {
		var stderr bytes.Buffer
		err := run(t.Context(), strings.Fields(args), io.Discard, &stderr)
		if text := stderr.String(); !errors.Is(err, errUsage) || !strings.Contains(text, want) || !strings.Contains(text, "usage: memberlist") {
			t.Errorf("%q: %v, %s", args, err, text)
		}
		if args != "" && strings.Count(stderr.String(), "\n") > 3 {
			t.Errorf("%q: the usage buries the error: %s", args, &stderr)
		}
	}
}

// The help of a command has only what applies to it.
func TestHelp(t *testing.T) {
	for args, want := range map[string]struct{ start, has, lacks string }{
		"help":                   {usage, "-value-file", "unknown"},
		"other -h":               {usage, "-state", "unknown"},
		"put -h":                 {"usage: memberlist put [flags] ADDRESS MAP KEY VALUE\n  -", "-value-file", "-state"},
		"help put":               {"usage: memberlist put ", "-json", "-raw"},
		"get -label shop --help": {"usage: memberlist get ", "-label", "shop"},
		"keygen -h":              {"usage: memberlist keygen [FILE]\n", "-json", "-label"},
	} {
		if text := output(t, strings.Fields(args)...); !strings.HasPrefix(text, want.start) || !strings.Contains(text, want.has) || strings.Contains(text, want.lacks) {
			t.Errorf("%q: %s", args, text)
		}
	}
}

// Such a node answers the preamble of package tcptransport, with an error.
func TestLabelForEncryptedClusterWithoutOne(t *testing.T) {
	t.Parallel()
	node, _, flags := startCluster(t, func(c *memberlist.Config) { c.Label = "" })
	err := run(t.Context(), append([]string{"members", node.LocalNode().Address()}, flags...), io.Discard, io.Discard)
	if err == nil || !strings.Contains(err.Error(), "omit -label") {
		t.Errorf("got %v", err)
	}
}

// The search for the cause of an error must not give the node another problem.
func TestDiagnosisCausesNoOtherProblem(t *testing.T) {
	t.Parallel()
	right, wrong := keyFile(t, string(secretKey)), keyFile(t, "the other key 16")
	refusals := []memberlist.Code{
		memberlist.CodeWrongLabel, memberlist.CodeWrongKey, memberlist.CodeSenderHasNoKey, memberlist.CodeNodeHasNoKey, memberlist.CodeBadMessage,
	}
	unchanged := func(*memberlist.Config) {}
	noKey := func(c *memberlist.Config) { c.SecretKey = nil }
	noLabel := func(c *memberlist.Config) { c.Label = "" }
	plaintext := func(c *memberlist.Config) { c.GossipVerifyIncoming, c.GossipVerifyOutgoing = false, false }
	for name, test := range map[string]struct {
		tweak         func(*memberlist.Config)
		keyFile, hint string
		cause         memberlist.Code
	}{
		"command has no key":    {unchanged, "", "add -key-file", memberlist.CodeSenderHasNoKey},
		"wrong key":             {unchanged, wrong, "another key", memberlist.CodeWrongKey},
		"node has no key":       {noKey, right, "omit -key-file", memberlist.CodeNodeHasNoKey},
		"node does not use key": {plaintext, right, "omit -key-file", ""},
		"node has no label":     {noLabel, right, "omit -label", memberlist.CodeWrongLabel},
	} {
		t.Run(name, func(t *testing.T) {
			node := startNode(t, "a", test.tweak)
			for _, command := range []string{"members", "maps"} {
				args := []string{command, "-label", "test", "-key-file", test.keyFile, node.LocalNode().Address()}
				if err := run(t.Context(), args, io.Discard, io.Discard); err == nil || !strings.Contains(err.Error(), test.hint) {
					t.Errorf("%s: got %v, want %q", command, err, test.hint)
				}
			}
			for _, p := range node.Problems() {
				if code := memberlist.Code(p.Code); code != test.cause && slices.Contains(refusals, code) {
					t.Errorf("the node reports %s: %s", code, p.Text)
				}
			}
		})
	}
}

// A paused node reads its connections when it resumes, and would report HTTP or
// TLS as a wrong label. A listener that does not accept stands for it.
func TestPausedNodeGetsOnlyItsOwnProtocol(t *testing.T) {
	t.Parallel()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	addr := listener.Addr().String()
	err = run(t.Context(), []string{"members", "-label", "test", "-timeout", "1s", addr}, io.Discard, io.Discard)
	if err == nil || !strings.Contains(err.Error(), "paused") {
		t.Errorf("got %v", err)
	}
	last, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	defer last.Close()
	for {
		conn, err := listener.Accept()
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		if conn.RemoteAddr().String() == last.LocalAddr().String() {
			return
		}
		if sent, _ := io.ReadAll(conn); len(sent) > 0 && wire.Type(sent[0]) != wire.TypeLabel {
			t.Errorf("the node gets %.20q", sent)
		}
	}
}
