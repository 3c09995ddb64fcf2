package netnstest

import (
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/memberlist/memberlist/internal/testutil/kvtest"
	"github.com/memberlist/memberlist/internal/testutil/proctest"
)

// TestDefaultDeployStopsAtFirewall replaces two members with default settings by two
// new ones, which reach only each other until a rule of their firewall is removed.
func TestDefaultDeployStopsAtFirewall(t *testing.T) {
	t.Parallel()
	if !InsideSite(t) {
		return
	}
	const hasValue = `started: <nil>, with the value "blue"`
	lan := NewLAN(t)
	oldHosts, newHosts := []*Host{lan.Host(1), lan.Host(2)}, []*Host{lan.Host(3), lan.Host(4)}
	start := func(h *Host, args ...string) *proctest.Process {
		args = append([]string{"-name", h.name}, args...)
		args = append(args, lan.Addr(1), lan.Addr(2), lan.Addr(3), lan.Addr(4))
		return proctest.Start(t, h.name, h.command(filepath.Join(os.Getenv(envPrograms), "node"), args...))
	}
	first := start(oldHosts[0], "-put", "blue")
	first.Expect(hasValue)
	second := start(oldHosts[1])
	second.Expect(hasValue)

	var replacements []*proctest.Process
	for _, h := range newHosts {
		h.Drop("input", "ip saddr { "+lan.Addr(1)+", "+lan.Addr(2)+" }")
		h.Drop("output", "ip daddr { "+lan.Addr(1)+", "+lan.Addr(2)+" }")
		replacements = append(replacements, start(h))
	}
	for i, p := range replacements {
		p.Expect(`started:|code=not_ready.*` + regexp.QuoteMeta(lan.Addr(1)))
		status, body := kvtest.Request(http.MethodGet, urlOf(newHosts[i])+"/ready")
		if status != http.StatusServiceUnavailable || !strings.Contains(body, lan.Addr(2)) {
			t.Fatalf("behind the firewall, /ready returns %d %s", status, body)
		}
	}

	for _, h := range newHosts {
		h.Shell("nft flush ruleset")
	}
	for i, old := range []*proctest.Process{first, second} {
		replacements[i].Expect(hasValue)
		old.Signal(syscall.SIGTERM)
		old.WantExit(0)
	}
	start(oldHosts[0]).Expect(hasValue)
}
