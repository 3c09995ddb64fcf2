// Package examples_test runs the example programs as processes with real
// sockets.
package examples_test

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"io"
	"math/big"
	mathrand "math/rand/v2"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/internal/testutil/proctest"
)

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
	t.Parallel()
	dir := programDir(proctest.Build(t, ".", "./..."))
	tests := map[string]func(*testing.T, programDir){
		"an invalid script is rejected":                                         clusterRejectsScript,
		"a cluster executes typed commands":                                     clusterReadsCommands,
		"three nodes see each other, and a terminated node leaves":              nodesComeAndGo,
		"seeds are arguments, also beside a flag for them":                      seedsAreArguments,
		"names from the network are escaped":                                    namesAreEscaped,
		"node finds a seed that starts late, and again after its restart":       nodeRetriesJoin,
		"send waits for a seed, and has not joined while it is alone":           sendRetriesJoin,
		"send delivers input that arrives before it has joined":                 sendDeliversPipedInput,
		"send fails if its input ends while its seed refuses it":                sendFailsWithoutJoin,
		"nodes with the same key see each other, a node without it cannot join": nodesEncrypt,
		"node does not log a key that follows a seed":                           nodeRefusesMisplacedKey,
		"nodes with certificates use TLS, a node without one cannot join":       nodesUseTLS,
		"a key set on one node reaches other nodes, also later ones":            stateSpreads,
		"the printed commands keep the map through a rolling restart":           stateSurvivesRestarts,
		"a Delegate replicates writes and deletes through a crash":              delegateReplicates,
		"a Delegate joins only members with its label and encryption key":       delegateStaysApart,
		"a Delegate runs with the flags and the probe of the manifest":          delegateFitsManifest,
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
	p.WantExit(1)
	p.Expect(`^cluster: script: "explode": commands are `)
}

// clusterReadsCommands checks what depends on the process. The other tests of
// this program are in its folder, and run in virtual time.
func clusterReadsCommands(t *testing.T, dir programDir) {
	script := "1h quit" // without a script, the program would kill node3
	p := dir.start(t, "cluster", "-n", "3", "-for", "5m", "-script", script)
	p.Expect(`^ .* 3 nodes agree on who is alive, after `)
	p.TypeLine("members")
	p.Expect(`^ .* node2, 127\.0\.0\.1:\d+, is running; node1 and node3 see it as alive$`)
	if text := p.Output(); strings.Contains(text, "\x1b") {
		t.Error("the output contains escape codes, but is not a terminal")
	}
	p.Signal(os.Interrupt)
	p.WantExit(0)
}

func nodesComeAndGo(t *testing.T, dir programDir) {
	a := dir.start(t, "node", "-name", "a", "-bind", "127.0.0.1:0")
	b := dir.start(t, "node", "-name", "b", "-bind", "127.0.0.1:0", "-join", a.address())
	c := dir.start(t, "node", "-name", "c", "-bind", "127.0.0.1:0", "-join", a.address()+","+b.address())
	for _, p := range []*process{a, b, c} {
		p.Expect(`^members: a b c$`)
	}
	c.Signal(syscall.SIGTERM)
	c.WantExit(0)
	for _, p := range []*process{a, b} {
		p.Expect(`^left: c (?s:.*)^members: a b$`)
		if strings.Contains(p.Output(), "dead: c") {
			t.Errorf("%s declared a node dead that had left", p.Name)
		}
	}
	b.Signal(os.Interrupt)
	b.WantExit(0)
	a.Expect(`^left: b `)
}

// seedsAreArguments covers the programs that also have a flag for seeds.
func seedsAreArguments(t *testing.T, dir programDir) {
	for program, flag := range map[string]string{"node": "-join", "discover": "-peers", "send": "-join", "state": "-join"} {
		a := dir.start(t, "node", "-name", "a", "-bind", "127.0.0.1:0")
		b := dir.start(t, "node", "-name", "b", "-bind", "127.0.0.1:0")
		dir.start(t, program, "-name", program, "-bind", "127.0.0.1:0", flag, a.address(), b.address())
		a.Expect(`^joined: ` + program + ` `)
		b.Expect(`^joined: ` + program + ` `)
	}
	late := dir.start(t, "delegate", "127.0.0.1:1", "-name", "a")
	late.WantExit(1)
	late.Expect(` the flag -name must come before the seeds$`)
}

// namesAreEscaped starts a node whose name contains an escape sequence. A
// terminal would execute the sequence if another node printed it unchanged.
func namesAreEscaped(t *testing.T, dir programDir) {
	for _, program := range []string{"node", "discover"} {
		a := dir.start(t, program, "-name", "a", "-bind", "127.0.0.1:0")
		dir.start(t, "node", "-name", "b\x1b[2J", "-bind", "127.0.0.1:0", "-join", a.address())
		a.Expect(`^join(ed)?: b\\x1b\[2J`)
		if strings.Contains(a.Output(), "\x1b") {
			t.Errorf("%s prints the control characters of a name", program)
		}
	}
}

// joinFailed matches the warning of a node that could not join a seed.
const joinFailed = ` code=join_(failed|refused) `

// nodeRetriesJoin starts two nodes before their seed. The seed knows no other
// address, so they must also find it after its restart.
func nodeRetriesJoin(t *testing.T, dir programDir) {
	seed := freeAddress(t)
	for _, name := range []string{"b", "c"} {
		dir.start(t, "node", "-name", name, "-bind", "127.0.0.1:0", seed).Expect(joinFailed)
	}
	for range 2 {
		a := dir.start(t, "node", "-name", "a", "-bind", seed, seed)
		a.Expect(`^members: a b c$`)
		a.Signal(syscall.SIGTERM)
		a.WantExit(0)
	}
}

// sendRetriesJoin starts a first member that is a seed, and one that is not.
func sendRetriesJoin(t *testing.T, dir programDir) {
	for name, first := range map[string]int{"seed": 0, "no seed": 2} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			addrs := []string{freeAddress(t), freeAddress(t), freeAddress(t)}
			a := dir.start(t, "send", "-name", "a", "-bind", addrs[first], addrs[0], addrs[1])
			a.TypeLine("b hello")
			a.Expect(`^no member is called "b"$`)
			if strings.Contains(a.Output(), "\njoined\n") {
				t.Error(`it prints "joined" while it is alone`)
			}
			dir.start(t, "send", "-name", "b", "-bind", addrs[1], addrs[0], addrs[1]).Expect(`^joined$`)
			a.Expect(`^joined$`)
		})
	}
}

func sendDeliversPipedInput(t *testing.T, dir programDir) {
	a := dir.start(t, "send", "-name", "a", "-bind", "127.0.0.1:0")
	b := dir.start(t, "send", "-name", "b", "-bind", "127.0.0.1:0", a.address())
	b.TypeLine("a #5000")
	b.Stdin.Close()
	b.Expect(`^sent 5002 bytes to a `)
	b.WantExit(0)
}

func sendFailsWithoutJoin(t *testing.T, dir programDir) {
	a := dir.start(t, "node", "-name", "a", "-bind", "127.0.0.1:0", "-key", strings.Repeat("ab", 32))
	b := dir.start(t, "send", "-name", "b", "-bind", "127.0.0.1:0", a.address())
	b.TypeLine("a hello")
	b.Stdin.Close()
	b.Expect(`the node had not joined$`)
	b.WantExit(1)
}

func nodesEncrypt(t *testing.T, dir programDir) {
	// The same key in two encodings.
	hex, base64 := "000102030405060708090a0b0c0d0e0f", "AAECAwQFBgcICQoLDA0ODw=="
	a := dir.start(t, "node", "-name", "a", "-bind", "127.0.0.1:0", "-key", hex)
	dir.start(t, "node", "-name", "b", "-bind", "127.0.0.1:0", "-key", base64, "-join", a.address()).Expect(`^members: a b$`)
	c := dir.start(t, "node", "-name", "c", "-bind", "127.0.0.1:0", "-key", "", "-join", a.address())
	c.Expect(`-key is empty`)
	c.Expect(joinFailed)
	dir.start(t, "node", "-name", "d", "-bind", "127.0.0.1:0", "-key", "12345").WantExit(1) // not a valid key
	if strings.Contains(a.Output(), "joined: c") {
		t.Error("a node without the key was accepted")
	}
}

// After a seed, package flag takes -key for another seed.
func nodeRefusesMisplacedKey(t *testing.T, dir programDir) {
	const key = "AAECAwQFBgcICQoLDA0ODw==" // no host name, so it is not looked up
	for _, misplaced := range [][]string{{"-key=" + key}, {"--key", key}} {
		p := dir.start(t, "node", append([]string{"-bind", "127.0.0.1:0", "127.0.0.1:1"}, misplaced...)...)
		p.WantExit(1)
		if out := p.Output(); strings.Contains(out, key) || !strings.Contains(out, "before the seeds") {
			t.Fatalf("%q: the error shows the key, or does not name the cause:\n%s", misplaced, out)
		}
	}
}

func nodesUseTLS(t *testing.T, dir programDir) {
	crt, key := selfSigned(t)
	startWithTLS := func(name string, more ...string) *process {
		return dir.start(t, "node", append([]string{"-name", name, "-bind", "127.0.0.1:0", "-tls-cert", crt, "-tls-key", key, "-tls-ca", crt}, more...)...)
	}
	a := startWithTLS("a")
	startWithTLS("b", "-join", a.address()).Expect(`^members: a b$`)
	dir.start(t, "node", "-name", "c", "-bind", "127.0.0.1:0", "-join", a.address()).Expect(joinFailed)
	if strings.Contains(a.Output(), "joined: c") {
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
	_, port, _ := net.SplitHostPort(first)
	a := dir.start(t, "state", "-name", "a", "-bind", "127.0.0.1:0", "-port", port)
	a.TypeLine("early set before the others joined")
	b := dir.start(t, "state", "-name", "b", "-bind", second, first)
	b.Expect(`^"early" = "set before the others joined", set by "a"$`)
	a.TypeLine("colour green")
	b.Expect(`^"colour" = "green", set by "a"$`)
	b.TypeLine("colour blue")
	a.Expect(`^"colour" = "blue", set by "b"$`)
	long := strings.Repeat("x", 10_000) // does not fit into a packet
	a.TypeLine("long " + long)
	b.Expect(`^"long" = "` + long + `", set by "a"$`)
	b.Stdin.Close()
	b.WantExit(0)
}

// chatSpreads types a line into one chat program, and expects it in the other
// one. Lines with * show who is present.
func chatSpreads(t *testing.T, dir programDir) {
	first, second := freeAddress(t), freeAddress(t)
	port := func(address string) string { return address[strings.LastIndex(address, ":")+1:] }
	ann := dir.start(t, "chat", "-name", "ann", "-bind", "127.0.0.1", "-port", port(first))
	bob := dir.start(t, "chat", "-name", "bob", "-bind", "127.0.0.1", "-port", port(second), first)
	ann.Expect(`^\* "bob" is here$`)
	bob.Expect(`^\* "ann" is here$`)
	ann.TypeLine("hello bob")
	bob.Expect(`^"ann": "hello bob"$`)
	bob.Stdin.Close()
	bob.WantExit(0)
	ann.Expect(`^\* "bob" has left$`)
}

// sendUsesPacketsAndStreams types lines such as "a hello", which sends the text
// "hello" to node a. "*" stands for all other nodes, and "#5000" for 5,000
// bytes. Each message also has 2 bytes for the name of the sender and a
// newline.
func sendUsesPacketsAndStreams(t *testing.T, dir programDir) {
	a := dir.start(t, "send", "-name", "a", "-bind", "127.0.0.1:0")
	b := dir.start(t, "send", "-name", "b", "-bind", "127.0.0.1:0", "-join", a.address())
	b.Expect(`^joined$`)
	b.TypeLine("a hello")
	b.Expect(`^sent 7 bytes to a by packet$`)
	a.Expect(`^got 7 bytes from b: hello$`)
	b.TypeLine("* #5000")
	b.Expect(`^sent 5002 bytes to a by stream$`)
	a.Expect(`^got 5002 bytes from b: x+\.\.\.$`)
	b.TypeLine("x hello")
	b.Expect(`^no member is called "x"$`)
}

func discoverFindsPeers(t *testing.T, dir programDir) {
	_, port, err := net.SplitHostPort(freeAddress(t))
	if err != nil {
		t.Fatal(err)
	}
	// Node a has two peers: node b, which starts later, and an address without
	// a node.
	a := dir.start(t, "discover", "-name", "a", "-bind", "127.0.0.1:0", "-peers", "localhost:"+port+",127.0.0.1:1")
	a.Expect(`^join: a `)
	b := dir.start(t, "discover", "-name", "b", "-bind", "127.0.0.1:"+port)
	a.Expect(`^join: b `)
	b.Expect(`^join: a `)
	c := dir.start(t, "discover", "-name", "c", "-bind", "127.0.0.1:0", "-peers", b.address())
	a.Expect(`^join: c `)
	c.Expect(`^join: a `)
	c.Signal(syscall.SIGTERM)
	c.WantExit(0)
	a.Expect(`^left: c `)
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
	a.Expect(` member joined member=b`)
	b.Expect(` member joined member=a`)
	httpAddress := map[*process]string{}
	for _, p := range []*process{a, b} {
		httpAddress[p] = p.Expect(` service at (\S+), `)[1]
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
			t.Fatalf("%s: %s, %v", p.Name, resp.Status, err)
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
	a.Signal(syscall.SIGTERM)
	a.WantExit(0)
	b.Expect(` member left member=a `)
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

// process is a running example.
type process struct{ *proctest.Process }

func (dir programDir) start(t *testing.T, program string, args ...string) *process {
	t.Helper()
	return &process{proctest.Start(t, fmt.Sprint(program, args), exec.Command(filepath.Join(string(dir), program), args...))}
}

// address returns the address of a node, which is in its first line of output.
func (p *process) address() string { return p.Expect(`^\S+ is up at (\S+)$`)[1] }
