package netnstest

import (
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

// TestRollingDeploy follows docs/deploy.md with examples/delegate on three hosts,
// under writes. No acknowledged write may be lost.
func TestRollingDeploy(t *testing.T) {
	t.Parallel()
	if !insideSite(t, "examples/delegate") {
		return
	}
	var tests sync.WaitGroup // all at once, because they mostly wait
	tests.Go(func() { t.Run("ordinary", deployTwice) })
	tests.Go(func() { t.Run("behind a firewall", deployBehindFirewall) })
	tests.Wait()
}

func deployTwice(t *testing.T) {
	d := newDeployment(t)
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
	d := newDeployment(t)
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

// A deployment is a cluster of examples/delegate. Its first two hosts are the seeds.
type deployment struct {
	t       *testing.T
	hosts   []*Host
	members map[*Host]*proctest.Process
	client  *kvtest.Client
}

func newDeployment(t *testing.T) *deployment {
	lan := NewLAN(t)
	d := &deployment{t, []*Host{lan.Host(1), lan.Host(2), lan.Host(3)}, make(map[*Host]*proctest.Process), kvtest.NewClient(t)}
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
	cmd := h.command(program, "-name", h.name, "-label", "kv.production", d.hosts[0].Addr, d.hosts[1].Addr)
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

func urlOf(h *Host) string { return "http://" + h.Addr + ":8080" }
