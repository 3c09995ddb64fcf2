package examples_test

import (
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/testutil/proctest"
)

// delegateReplicates runs three processes of examples/delegate. One is killed,
// and misses a put and a delete.
func delegateReplicates(t *testing.T, dir programDir) {
	seeds := []string{freeAddress(t), freeAddress(t), freeAddress(t)}
	start := func(name, address string) *process {
		_, port, _ := net.SplitHostPort(address)
		return dir.start(t, "delegate", "-name", name, "-port", port, "-http", "127.0.0.1:0", strings.Join(seeds, ","))
	}
	kv := func(p *process) string { return p.Expect(` serves (\S+/kv)$`)[1] }
	a, b, c := start("a", seeds[0]), start("b", seeds[1]), start("c", seeds[2])
	writeKey(t, "PUT", kv(a)+"/color", "blue")
	writeKey(t, "PUT", kv(c)+"/size", "9")
	awaitBody(t, `{"color":"blue","size":"9"}`, kv(a), kv(b), kv(c))

	c.Signal(syscall.SIGKILL)
	c.WantExit(-1)
	writeKey(t, "DELETE", kv(b)+"/color", "")
	writeKey(t, "PUT", kv(a)+"/shape", "round")
	const want = `{"shape":"round","size":"9"}`
	awaitBody(t, want, kv(a), kv(b))
	c = start("c", seeds[2])
	if got, err := getBody(kv(c), http.StatusOK); strings.TrimSpace(got) != want {
		t.Errorf("the first response after the restart is %q, %v", got, err)
	}

	writeKey(t, "DELETE", kv(a)+"/size", "")
	a.Signal(syscall.SIGTERM) // its last write must not be lost
	a.WantExit(0)
	b.Expect(` member left.* member=a `)
	awaitBody(t, `{"shape":"round"}`, kv(b), kv(c))
}

// delegateStaysApart starts four processes with the first one as their seed. Only
// the one with the same label and encryption key may join it.
func delegateStaysApart(t *testing.T, dir programDir) {
	start := func(name, label, key string, seeds ...string) *proctest.Process {
		args := append([]string{"-name", name, "-label", label, "-port", "0", "-http", "127.0.0.1:0"}, seeds...)
		cmd := exec.Command(filepath.Join(string(dir), "delegate"), args...)
		cmd.Env = append(os.Environ(), "GOSSIP_KEY="+key)
		return proctest.Start(t, name, cmd)
	}
	key := strings.Repeat("5a", 32)
	seed := start("seed", "shop", key).Expect(` (\S+) looks for members`)[1]
	otherLabel, noKey := start("other-label", "test", key, seed), start("no-key", "shop", "", seed)
	start("same", "shop", key, seed).Expect(` same serves `)
	otherLabel.Expect(` still waits: .*label`)
	noKey.Expect(`GOSSIP_KEY is empty`)
	noKey.Expect(` still waits: .*encrypt`)
	start("invalid-key", "shop", "12345", seed).WantExit(1)
	dir.start(t, "delegate", "-tombstone-ttl", "0").WantExit(1)
}

// delegateFitsManifest runs examples/delegate with the flags of the manifest of
// examples/service, whose probe asks the port of -admin.
func delegateFitsManifest(t *testing.T, dir programDir) {
	manifest, err := os.ReadFile(filepath.Join("service", "kubernetes.yaml"))
	if err != nil {
		t.Fatal(err)
	}
	args := []string{"-port", "0"}
	for _, flag := range regexp.MustCompile(`"(-\w+)", `).FindAllSubmatch(manifest, -1) {
		args = append(args, string(flag[1]), "127.0.0.1:0") // also a valid label
	}
	seed := dir.start(t, "delegate", append(args, "-name", "seed")...).Expect(` (\S+) looks for members`)[1]
	page := dir.start(t, "delegate", append(args, "-name", "pod", seed)...).Expect(` status page at (\S+)`)[1]
	awaitBody(t, "ready", page+"ready")
}

func writeKey(t *testing.T, method, url, value string) {
	t.Helper()
	request, err := http.NewRequest(method, url, strings.NewReader(value))
	if err != nil {
		t.Fatal(err)
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	response.Body.Close()
	if response.StatusCode != http.StatusNoContent {
		t.Fatalf("%s %s: %s", method, url, response.Status)
	}
}

// awaitBody waits until each URL returns want.
func awaitBody(t *testing.T, want string, urls ...string) {
	t.Helper()
	for _, url := range urls {
		for begun := time.Now(); ; time.Sleep(50 * time.Millisecond) {
			got, err := getBody(url, http.StatusOK)
			if strings.TrimSpace(got) == want {
				break
			}
			if time.Since(begun) > proctest.Patience {
				t.Fatalf("%s returns %q, %v; want %s", url, got, err, want)
			}
		}
	}
}
