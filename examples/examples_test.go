// Package examples_test runs the example programs as processes with real
// sockets.
package examples_test

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"math/big"
	mathrand "math/rand/v2"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/test/longtest"
)

// outputTimeout limits the wait for a line of output. It is several times the
// failure detection time, because the machine may be busy.
const outputTimeout = time.Minute

// programDir is the directory with the compiled programs.
type programDir string

func TestMain(m *testing.M) {
	longtest.WaitTogether()
	lastPort.Store(mathrand.Uint32N(12_000))
	os.Exit(m.Run())
}

// TestExamples builds the programs and then runs them all at the same time.
func TestExamples(t *testing.T) {
	longtest.Require(t) // linking takes long
	if runtime.GOOS == "windows" {
		t.Skip("ends programs by signals")
	}
	dir := programDir(t.TempDir())
	build := exec.Command("go", "build", "-buildvcs=false", "-ldflags=-s -w", "-o", string(dir), "./...")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v: %v\n%s", build, err, out)
	}
	tests := map[string]func(*testing.T, programDir){
		"an invalid script is rejected":                                         clusterRejectsScript,
		"a cluster executes typed commands":                                     clusterReadsCommands,
		"three nodes see each other, and a terminated node leaves":              nodesComeAndGo,
		"names from the network are escaped":                                    namesAreEscaped,
		"a node joins when its peer has started":                                nodeRetriesJoin,
		"nodes with the same key see each other, a node without it cannot join": nodesEncrypt,
		"nodes with certificates use TLS, a node without one cannot join":       nodesUseTLS,
		"a key set on one node reaches other nodes, also later ones":            stateSpreads,
		"a Delegate replicates writes and deletes through a crash":              delegateReplicates,
		"chat members see each other and all lines":                             chatSpreads,
		"small messages go in packets, large ones over streams":                 sendUsesPacketsAndStreams,
		"peers find each other in any starting order":                           discoverFindsPeers,
		"service instances share a cache, and one leaves":                       serviceSharesCache,
		"no request fails in a rolling update":                                  serviceIsUpdated,
		"no job runs twice in a rolling update":                                 schedulerIsUpdated,
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, dir)
		})
	}
}

func clusterRejectsScript(t *testing.T, dir programDir) {
	p := dir.start(t, "cluster", "-script", "5s explode 2")
	p.wantExit(1)
	p.expect(`^cluster: script: "explode": commands are `)
}

// clusterReadsCommands checks what depends on the process. The other tests of
// this program are in its folder, and run in virtual time.
func clusterReadsCommands(t *testing.T, dir programDir) {
	script := "1h quit" // without a script, the program would kill node3
	p := dir.start(t, "cluster", "-n", "3", "-for", "5m", "-script", script)
	p.expect(`^ .* 3 nodes agree, after `)
	p.typeLine("members")
	p.expect(`^ .* node2, 127\.0\.0\.1:\d+, is running; node1 and node3 see it as alive$`)
	if text := p.text(); strings.Contains(text, "\x1b") {
		t.Error("the output contains escape codes, but is not a terminal")
	}
	p.signal(os.Interrupt)
	p.wantExit(0)
}

func nodesComeAndGo(t *testing.T, dir programDir) {
	a := dir.start(t, "node", "-name", "a", "-bind", "127.0.0.1:0")
	b := dir.start(t, "node", "-name", "b", "-bind", "127.0.0.1:0", "-join", a.address())
	c := dir.start(t, "node", "-name", "c", "-bind", "127.0.0.1:0", "-join", a.address()+","+b.address())
	for _, p := range []*process{a, b, c} {
		p.expect(`^members: a b c$`)
	}
	c.signal(syscall.SIGTERM)
	c.wantExit(0)
	for _, p := range []*process{a, b} {
		p.expect(`^left: c (?s:.*)^members: a b$`)
		if strings.Contains(p.text(), "dead: c") {
			t.Errorf("%s declared a node dead that had left", p.name)
		}
	}
	b.signal(os.Interrupt)
	b.wantExit(0)
	a.expect(`^left: b `)
}

// namesAreEscaped starts a node whose name contains an escape sequence. A
// terminal would execute the sequence if another node printed it unchanged.
func namesAreEscaped(t *testing.T, dir programDir) {
	for _, program := range []string{"node", "discover"} {
		a := dir.start(t, program, "-name", "a", "-bind", "127.0.0.1:0")
		dir.start(t, "node", "-name", "b\x1b[2J", "-bind", "127.0.0.1:0", "-join", a.address())
		a.expect(`^join(ed)?: b\\x1b\[2J`)
		if strings.Contains(a.text(), "\x1b") {
			t.Errorf("%s prints the control characters of a name", program)
		}
	}
}

// nodeRetriesJoin starts node b before node a, which node b must join.
func nodeRetriesJoin(t *testing.T, dir programDir) {
	addr := freeAddress(t)
	b := dir.start(t, "node", "-name", "b", "-bind", "127.0.0.1:0", "-join", addr)
	b.expect(`^joining again in `)
	dir.start(t, "node", "-name", "a", "-bind", addr)
	b.expect(`^members: a b$`)
}

func nodesEncrypt(t *testing.T, dir programDir) {
	// The same key in two encodings.
	hex, base64 := "000102030405060708090a0b0c0d0e0f", "AAECAwQFBgcICQoLDA0ODw=="
	a := dir.start(t, "node", "-name", "a", "-bind", "127.0.0.1:0", "-key", hex)
	dir.start(t, "node", "-name", "b", "-bind", "127.0.0.1:0", "-key", base64, "-join", a.address()).expect(`^members: a b$`)
	dir.start(t, "node", "-name", "c", "-bind", "127.0.0.1:0", "-join", a.address()).expect(`^joining again in `)
	dir.start(t, "node", "-name", "d", "-bind", "127.0.0.1:0", "-key", "12345").wantExit(1) // not a valid key
	if strings.Contains(a.text(), "joined: c") {
		t.Error("a node without the key was accepted")
	}
}

func nodesUseTLS(t *testing.T, dir programDir) {
	crt, key := selfSigned(t)
	startWithTLS := func(name string, more ...string) *process {
		return dir.start(t, "node", append([]string{"-name", name, "-bind", "127.0.0.1:0", "-tls-cert", crt, "-tls-key", key, "-tls-ca", crt}, more...)...)
	}
	a := startWithTLS("a")
	startWithTLS("b", "-join", a.address()).expect(`^members: a b$`)
	dir.start(t, "node", "-name", "c", "-bind", "127.0.0.1:0", "-join", a.address()).expect(`^joining again in `)
	if strings.Contains(a.text(), "joined: c") {
		t.Error("a node without a certificate was accepted")
	}
}

// selfSigned creates a self-signed certificate and its key. It returns the
// names of their files.
func selfSigned(t *testing.T) (crt, key string) {
	t.Helper()
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{SerialNumber: big.NewInt(1), NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour)}
	cert, err := x509.CreateCertificate(rand.Reader, template, template, &private.PublicKey, private)
	if err != nil {
		t.Fatal(err)
	}
	keyBytes, err := x509.MarshalPKCS8PrivateKey(private)
	if err != nil {
		t.Fatal(err)
	}
	save := func(name, kind string, der []byte) string {
		path := filepath.Join(t.TempDir(), name)
		if err := os.WriteFile(path, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	return save("node.crt", "CERTIFICATE", cert), save("node.key", "PRIVATE KEY", keyBytes)
}

// stateSpreads types lines such as "colour green", which sets the value of the
// key "colour". The other program must print the new value.
func stateSpreads(t *testing.T, dir programDir) {
	first, second := freeAddress(t), freeAddress(t)
	port := func(address string) string { return address[strings.LastIndex(address, ":")+1:] }
	a := dir.start(t, "state", "-name", "a", "-port", port(first))
	a.typeLine("early set before the others joined")
	b := dir.start(t, "state", "-name", "b", "-port", port(second), first)
	b.expect(`^"early" = "set before the others joined", set by "a"$`)
	a.typeLine("colour green")
	b.expect(`^"colour" = "green", set by "a"$`)
	b.typeLine("colour blue")
	a.expect(`^"colour" = "blue", set by "b"$`)
	long := strings.Repeat("x", 10_000) // does not fit into a packet
	a.typeLine("long " + long)
	b.expect(`^"long" = "` + long + `", set by "a"$`)
	b.closeInput()
	b.wantExit(0)
}

// chatSpreads types a line into one chat program, and expects it in the other
// one. Lines with * show how many lines a member has sent.
func chatSpreads(t *testing.T, dir programDir) {
	first, second := freeAddress(t), freeAddress(t)
	port := func(address string) string { return address[strings.LastIndex(address, ":")+1:] }
	ann := dir.start(t, "chat", "-name", "ann", "-port", port(first))
	bob := dir.start(t, "chat", "-name", "bob", "-port", port(second), first)
	ann.expect(`^\* "bob" gone: false, lines: 0$`)
	bob.expect(`^\* "ann" gone: false, lines: 0$`)
	ann.typeLine("hello bob")
	bob.expect(`^"ann": "hello bob"$`)
	bob.expect(`^\* "ann" gone: false, lines: 1$`)
	bob.closeInput()
	bob.wantExit(0)
}

// sendUsesPacketsAndStreams types lines such as "a hello", which sends the text
// "hello" to node a. "*" stands for all other nodes, and "#5000" for 5,000
// bytes. Each message also has 2 bytes for the name of the sender and a
// newline.
func sendUsesPacketsAndStreams(t *testing.T, dir programDir) {
	a := dir.start(t, "send", "-name", "a", "-bind", "127.0.0.1:0")
	b := dir.start(t, "send", "-name", "b", "-bind", "127.0.0.1:0", "-join", a.address())
	b.expect(`^joined$`)
	b.typeLine("a hello")
	b.expect(`^sent 7 bytes to a by packet$`)
	a.expect(`^got 7 bytes from b: hello$`)
	b.typeLine("* #5000")
	b.expect(`^sent 5002 bytes to a by stream$`)
	a.expect(`^got 5002 bytes from b: x+\.\.\.$`)
	b.typeLine("x hello")
	b.expect(`^no member is called "x"$`)
}

func discoverFindsPeers(t *testing.T, dir programDir) {
	_, port, err := net.SplitHostPort(freeAddress(t))
	if err != nil {
		t.Fatal(err)
	}
	// Node a has two peers: node b, which starts later, and an address without
	// a node.
	a := dir.start(t, "discover", "-name", "a", "-bind", "127.0.0.1:0", "-peers", "localhost:"+port+",127.0.0.1:1")
	a.expect(`^join: a `)
	b := dir.start(t, "discover", "-name", "b", "-bind", "127.0.0.1:"+port)
	a.expect(`^join: b `)
	b.expect(`^join: a `)
	c := dir.start(t, "discover", "-name", "c", "-bind", "127.0.0.1:0", "-peers", b.address())
	a.expect(`^join: c `)
	c.expect(`^join: a `)
	c.signal(syscall.SIGTERM)
	c.wantExit(0)
	a.expect(`^left: c `)
}

func serviceSharesCache(t *testing.T, dir programDir) {
	// instance starts an instance that listens on the address bind, and joins
	// the instance at the address seed.
	instance := func(name, bind, seed string) *process {
		_, port, _ := net.SplitHostPort(bind)
		return dir.start(t, "service", "-name", name, "-bind", "127.0.0.1", "-port", port, "-http", "127.0.0.1:0", "-admin", "127.0.0.1:0", seed)
	}
	addrs := []string{freeAddress(t), freeAddress(t)}
	a, b := instance("a", addrs[0], addrs[1]), instance("b", addrs[1], addrs[0])
	a.expect(` member joined member=b`)
	b.expect(` member joined member=a`)
	httpAddress := map[*process]string{}
	for _, p := range []*process{a, b} {
		httpAddress[p] = p.expect(` service at (\S+), `)[1]
	}
	// get requests the value of a key from an instance.
	get := func(p *process, key string) string {
		resp, err := http.Get("http://" + httpAddress[p] + "/items/" + key)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		text, err := io.ReadAll(resp.Body)
		if err != nil || resp.StatusCode != http.StatusOK {
			t.Fatalf("%s: %s, %v", p.name, resp.Status, err)
		}
		return string(text)
	}
	// For each key, one instance loads the value, and the other one requests it
	// from this instance. So both return the same value. On a busy machine this
	// request may time out. Then both load a value, and the test tries another
	// key.
	for i := 0; ; i++ {
		key := fmt.Sprint("apple", i)
		first, second := get(a, key), get(b, key)
		if first == second {
			break
		}
		if i == 10 {
			t.Fatalf("the answers are %q and %q: each value was loaded twice", first, second)
		}
	}
	a.signal(syscall.SIGTERM)
	a.wantExit(0)
	b.expect(` member left member=a `)
}

// lastPort counts the ports that freeAddress has tried, so that parallel tests get
// different ones. It begins at random, because other processes may do the same.
var lastPort atomic.Uint32

// freeAddress returns a loopback address whose port is free for UDP and TCP.
// The port is below 32,000. Operating systems choose higher ports for processes
// that ask for any free port, so no such process takes it before the test does.
func freeAddress(t *testing.T) string {
	t.Helper()
	for range 100 {
		tcp, err := net.Listen("tcp", fmt.Sprint("127.0.0.1:", 20_000+lastPort.Add(1)%12_000))
		if err != nil {
			continue
		}
		addr := tcp.Addr().String()
		udp, err := net.ListenPacket("udp", addr)
		tcp.Close()
		if err == nil {
			udp.Close()
			return addr
		}
	}
	t.Fatal("no port is free for both UDP and TCP")
	return ""
}

// process is a running program and its output.
type process struct {
	t     *testing.T
	name  string
	cmd   *exec.Cmd
	in    io.WriteCloser
	ended chan struct{} // closed when the program has exited and its output is complete

	mu      sync.Mutex
	output  strings.Builder
	changed chan struct{} // closed and replaced with each output
}

// start starts a program. If it still runs at the end of the test, it is
// killed.
func (dir programDir) start(t *testing.T, program string, args ...string) *process {
	t.Helper()
	p := &process{
		t: t, name: fmt.Sprint(program, " ", strings.Join(args, " ")),
		cmd:   exec.Command(filepath.Join(string(dir), program), args...),
		ended: make(chan struct{}), changed: make(chan struct{}),
	}
	p.cmd.Stdout, p.cmd.Stderr = p, p
	var err error
	p.in, err = p.cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := p.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	go func() {
		defer close(p.ended)
		var exit *exec.ExitError // wantExit checks the exit code
		if err := p.cmd.Wait(); err != nil && !errors.As(err, &exit) {
			t.Errorf("%s: %v", p.name, err)
		}
	}()
	t.Cleanup(func() {
		p.cmd.Process.Kill() // fails if it has already ended
		<-p.ended
		if t.Failed() {
			t.Logf("%s printed:\n%s", p.name, p.text())
		}
	})
	return p
}

// Write appends output of the program.
func (p *process) Write(b []byte) (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	close(p.changed)
	p.changed = make(chan struct{})
	return p.output.Write(b)
}

// text returns the output so far.
func (p *process) text() string {
	text, _ := p.read()
	return text
}

// read returns the output so far, and a channel that is closed when there is
// more.
func (p *process) read() (text string, changed <-chan struct{}) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.output.String(), p.changed
}

// expect waits until the output matches the pattern, and returns the match and
// its groups. In the pattern, ^ and $ match at line ends.
func (p *process) expect(pattern string) []string {
	p.t.Helper()
	want := regexp.MustCompile("(?m)" + pattern)
	limit := time.NewTimer(outputTimeout)
	defer limit.Stop()
	for {
		text, changed := p.read()
		if match := want.FindStringSubmatch(text); match != nil {
			return match
		}
		select {
		case <-changed:
		case <-p.ended:
			if match := want.FindStringSubmatch(p.text()); match != nil {
				return match
			}
			p.t.Fatalf("%s ended without printing %s", p.name, pattern)
		case <-limit.C:
			p.t.Fatalf("%s did not print %s within %v", p.name, pattern, outputTimeout)
		}
	}
}

// address returns the address of a node, which is in its first line of output.
func (p *process) address() string {
	p.t.Helper()
	return p.expect(`^\S+ is up at (\S+)$`)[1]
}

// typeLine writes a line to the standard input of the program.
func (p *process) typeLine(line string) {
	p.t.Helper()
	if _, err := io.WriteString(p.in, line+"\n"); err != nil {
		p.t.Fatalf("%s: %v", p.name, err)
	}
}

func (p *process) closeInput() { p.in.Close() }

func (p *process) signal(s os.Signal) {
	p.t.Helper()
	if err := p.cmd.Process.Signal(s); err != nil {
		p.t.Fatalf("%s: %v", p.name, err)
	}
}

// wantExit waits until the program exits, and checks its exit code.
func (p *process) wantExit(code int) {
	p.t.Helper()
	select {
	case <-p.ended:
		if got := p.cmd.ProcessState.ExitCode(); got != code {
			p.t.Fatalf("%s exited with %d, want %d", p.name, got, code)
		}
	case <-time.After(outputTimeout):
		p.t.Fatalf("%s did not end within %v", p.name, outputTimeout)
	}
}
