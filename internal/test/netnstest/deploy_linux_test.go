package netnstest

import (
	"encoding/json"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/testutil/kvtest"
	"github.com/memberlist/memberlist/internal/testutil/proctest"
)

// TestRollingDeploy follows docs/members.md with examples/delegate on a few hosts,
// under writes. No acknowledged write may be lost.
func TestRollingDeploy(t *testing.T) {
	t.Parallel()
	if !insideSite(t, "examples/delegate") {
		return
	}
	useOwnHostsFile(t)
	var tests sync.WaitGroup // all at once, because they mostly wait
	tests.Go(func() { t.Run("ordinary", deployTwice) })
	tests.Go(func() { t.Run("behind a firewall", deployBehindFirewall) })
	tests.Go(func() { t.Run("behind a sidecar", deployBehindSidecar) })
	for _, s := range []stack{ipv4Only, dualStack, ipv6Only} {
		tests.Go(func() { t.Run("host names, "+string(s), func(t *testing.T) { deployByName(t, s) }) })
	}
	tests.Wait()
}

func deployTwice(t *testing.T) {
	d := newDeployment(t, 3)
	for range 2 {
		for _, h := range d.hosts {
			d.replace(h)
		}
	}
	d.client.Verify()
}

// deployBehindFirewall cuts the first new process off. It is a seed, and must not
// start an empty cluster.
func deployBehindFirewall(t *testing.T) {
	d := newDeployment(t, 3)
	first, otherSeed := d.hosts[0], d.hosts[1]
	keys := d.client.Replicated()
	d.client.Terminate(d.members[first])
	first.Drop("input", "")
	first.Drop("output", "")
	d.start(first)

	// The third report comes after 15 s. Without StrictBootstrap, it is ready after 10.
	d.members[first].Expect(`(?s)(still waits.*){3}` + regexp.QuoteMeta(otherSeed.Addr))
	if status, body := kvtest.Request(http.MethodGet, urlOf(first)+"/ready"); status != http.StatusServiceUnavailable {
		t.Fatalf("behind the firewall, /ready returns %d %s", status, body)
	}

	first.Shell("nft flush ruleset")
	d.admit(first, keys)
	for _, h := range d.hosts[1:] {
		d.replace(h)
	}
	d.client.Verify()
}

// deployBehindSidecar refuses the streams of each new process for a while, as
// Istio's sidecar does until it has started. That must not count as a host without
// a process. A pair has no third member that could save the state.
func deployBehindSidecar(t *testing.T) {
	const startup = 20 * time.Second // twice the time after which a seed starts a cluster
	d := newDeployment(t, 2)
	for _, h := range d.hosts {
		keys := d.client.Replicated()
		d.client.Terminate(d.members[h])
		h.refuseStreams()
		d.start(h)
		time.Sleep(startup)
		if status, body := kvtest.Request(http.MethodGet, urlOf(h)+"/ready"); status != http.StatusServiceUnavailable {
			t.Fatalf("without streams, /ready returns %d %s", status, body)
		}
		h.Shell("nft flush ruleset")
		d.admit(h, keys)
	}
	d.client.Verify()
}

// deployByName has seeds whose names have an address of each family, whichever the
// hosts can use. A replacement must advertise IPv4 if its host has that. In a first
// deploy, a seed may begin to listen just before a connection in the other family.
func deployByName(t *testing.T, s stack) {
	lan := NewLAN(t)
	hosts := []*Host{lan.namedHost(1, s), lan.namedHost(2, s), lan.namedHost(3, s)}
	d := deploy(t, hosts, hosts[0].name, hosts[1].name)
	for range 3 {
		for _, h := range hosts {
			d.replace(h)
			for _, p := range d.members {
				if strings.Contains(p.Output(), "same name") {
					t.Fatalf("%s reports a name conflict", p.Name)
				}
			}
			if got := d.listedBy(h)[h.name]; got != urlOf(h) {
				t.Errorf("%s advertises %s, want %s", h.name, got, urlOf(h))
			}
		}
	}
	d.client.Verify()
}

// A deployment is a cluster of examples/delegate.
type deployment struct {
	t       *testing.T
	hosts   []*Host
	seeds   []string
	members map[*Host]*proctest.Process
	client  *kvtest.Client
}

// newDeployment starts a cluster whose seeds are the addresses of its first two hosts.
func newDeployment(t *testing.T, size int) *deployment {
	lan := NewLAN(t)
	var hosts []*Host
	for i := range size {
		hosts = append(hosts, lan.Host(1+i))
	}
	return deploy(t, hosts, hosts[0].Addr, hosts[1].Addr)
}

// deploy starts a member on each host, and waits until all are ready.
func deploy(t *testing.T, hosts []*Host, seeds ...string) *deployment {
	d := &deployment{t, hosts, seeds, make(map[*Host]*proctest.Process), kvtest.NewClient(t)}
	for _, h := range d.hosts {
		d.start(h)
	}
	for _, h := range d.hosts {
		d.admit(h, nil)
	}
	return d
}

func (d *deployment) start(h *Host) {
	program := filepath.Join(os.Getenv(envPrograms), "delegate")
	cmd := h.command(program, append([]string{"-name", h.name, "-label", "kv.production"}, d.seeds...)...)
	cmd.Env = append(os.Environ(), "GOSSIP_KEY="+strings.Repeat("5a", 32))
	d.members[h] = proctest.Start(d.t, h.name, cmd)
}

// admit waits for a member's readiness probe, and sends it writes from then on.
// Its first response must have the keys.
func (d *deployment) admit(h *Host, keys []string) {
	for begun := time.Now(); ; time.Sleep(5 * time.Millisecond) {
		status, body := kvtest.Request(http.MethodGet, urlOf(h)+"/ready")
		if status == http.StatusOK {
			break
		}
		if time.Since(begun) > 2*proctest.Patience { // longer than the pause between two joins
			d.t.Fatalf("%s: %d %s", h.name, status, body)
		}
	}
	if err := kvtest.HasKeys(urlOf(h)+"/kv", keys); err != nil {
		d.t.Errorf("%s is ready, but %v", h.name, err)
	}
	d.client.Add(d.members[h])
}

func (d *deployment) replace(h *Host) {
	keys := d.client.Replicated()
	d.client.Terminate(d.members[h])
	d.start(h)
	d.admit(h, keys)
}

// listedBy returns the URLs of the members that a host's process lists.
func (d *deployment) listedBy(h *Host) (urls map[string]string) {
	status, body := kvtest.Request(http.MethodGet, urlOf(h)+"/members")
	if err := json.Unmarshal([]byte(body), &urls); err != nil {
		d.t.Fatalf("%s: /members returns %d %s", h.name, status, body)
	}
	return urls
}

// refuseStreams resets the host's new connections to and from the gossip port.
func (h *Host) refuseStreams() {
	h.Shell("nft add table ip t")
	for _, hook := range []string{"input", "output"} {
		h.Shell(`nft add chain ip t %s '{ type filter hook %[1]s priority 0; }'
			nft add rule ip t %[1]s tcp dport %d reject with tcp reset`, hook, port)
	}
}

func urlOf(h *Host) string { return "http://" + net.JoinHostPort(h.Addr, "8080") }
