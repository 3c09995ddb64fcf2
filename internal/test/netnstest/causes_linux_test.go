package netnstest

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/internal/testutil/promtest"
)

// site is a cluster of the nodes a and b, and the host of a third node c.
type site struct {
	t                 *testing.T
	lan               *LAN
	a, b, c, operator *Host
}

// right are the flags of all nodes, unless a failure changes them.
var right = []string{"-label", "shop", "-key", "sixteen letters!"}

// start starts the node c, with flags that replace the right ones.
func (s *site) start(flags ...string) *os.Process {
	return s.c.StartNode(slices.Concat(right, []string{"-name", "c", "-advertise", s.c.Addr}, flags, []string{s.a.Addr})...)
}

// startWell starts the node c, and waits until it has answered the probes of the
// others.
func (s *site) startWell(flags ...string) *os.Process {
	process := s.start(flags...)
	answered := regexp.MustCompile(`"name":"c"[^}]*"rtt":[1-9]`)
	s.eventually("the start", func() (string, bool) {
		return "", answered.Match(s.get(s.a, "json")) && answered.Match(s.get(s.b, "json"))
	})
	return process
}

// failure is something that goes wrong with the node c.
type failure struct {
	cause  func(s *site)
	page   string // the node whose page must have the code
	code   string
	others []string // codes that are true, too
	// atPort matches what the command says at the port of a, where it has
	// evidence of its own.
	atPort string
}

var failures = map[string]failure{
	"killed": {
		func(s *site) { s.startWell().Kill() }, "a", "process_ended", nil, "the process has ended",
	},
	"paused": {
		func(s *site) { s.startWell().Signal(syscall.SIGSTOP) }, "a", "process_paused", nil, "it is paused",
	},
	"host down": {
		func(s *site) { s.startWell(); s.c.Shell("ip link set eth0 down") }, "a", "host_down", nil, "it is down",
	},
	"wrong key": {
		func(s *site) { s.start("-key", "16 other letters") }, "a", "wrong_key", []string{"join_refused"}, "",
	},
	"wrong label": {
		func(s *site) { s.start("-label", "blog") }, "a", "wrong_label", []string{"join_refused"}, "",
	},
	"same name": {
		func(s *site) { s.start("-name", "b") }, "a", "name_conflict", []string{"join_refused"}, "",
	},
	"one-way cut": {
		func(s *site) { s.startWell(); s.c.Drop("input", "") }, "a", "one_way",
		[]string{"cut_off", "host_down"}, // "down, or cut off", says a member that c has not pinged since
		"cut off",
	},
	"UDP blocked": {
		func(s *site) { s.startWell(); s.c.Drop("input", "meta l4proto udp") }, "c", "udp_blocked", nil, "UDP is blocked",
	},
	"wrong advertised address": { // Start of package cluster would fail, and end the node
		func(s *site) { s.start("-plain", "-advertise", s.lan.Addr(99)) }, "c", "not_reached", []string{"wrong_address"}, "the address is wrong",
	},
	"full disk": {
		func(s *site) {
			dir := "/run/disk"
			s.c.Shell("mkdir %s; mount -t tmpfs -o size=256k none %[1]s", dir)
			s.start("-dir", dir)
			s.c.Shell("cat /dev/zero >%s/other || true", dir)
		}, "c", "disk_full", nil, "",
	},
	"failing check": {
		func(s *site) { s.start("-failing") }, "c", "check_failing", nil, "",
	},
}

// neverWrong are the codes for several possible causes, and for a busy machine.
var neverWrong = []string{"unreachable", "overloaded"}

// TestCauses lets a real process fail in each way. The page alone and the command
// alone must name the cause and no other one, and an alert must fire.
func TestCauses(t *testing.T) {
	longtest.Require(t)
	longtest.RequireProgram(t, "promtool")
	if !InsideSite(t) {
		return
	}
	var tests sync.WaitGroup // all at once, because they mostly wait
	for name, f := range failures {
		tests.Go(func() { t.Run(name, func(t *testing.T) { newSite(t).check(f) }) })
	}
	tests.Wait()
}

// newSite starts the nodes a and b, with flags that replace the right ones.
func newSite(t *testing.T, flags ...string) *site {
	lan := NewLAN(t)
	s := &site{t, lan, lan.Host(1), lan.Host(2), lan.Host(3), lan.Host(4)}
	s.a.StartNode(slices.Concat(right, []string{"-name", "a", "-advertise", s.a.Addr}, flags)...)
	s.b.StartNode(slices.Concat(right, []string{"-name", "b", "-advertise", s.b.Addr}, flags, []string{s.a.Addr})...)
	return s
}

func (s *site) check(f failure) {
	f.cause(s)
	host := map[string]*Host{"a": s.a, "c": s.c}[f.page]
	s.eventually("the command at the port", func() (string, bool) {
		out := s.command(s.a.Addr)
		return out, strings.Contains(out, f.atPort) && strings.Contains(out, "URL of its status page")
	})
	var said string
	s.eventually("the page", func() (string, bool) {
		findings := s.findings(host)
		said = findings[f.code]
		return fmt.Sprint(findings), said != ""
	})
	// The texts have counts, times and names, which change.
	words := regexp.MustCompile(`[a-zA-Z ]{12,25}`).FindString(said)
	if out := s.command(host.Addr + ":8080/"); !strings.Contains(out, words) {
		s.t.Errorf("the page says %q, but the command:\n%s", said, out)
	}
	for _, h := range []*Host{s.a, s.b, host} {
		for code, text := range s.findings(h) {
			if code != f.code && !slices.Contains(f.others, code) && !slices.Contains(neverWrong, code) {
				s.t.Errorf("%s names a wrong cause: %s: %s", h.Addr, code, text)
			}
		}
	}
	s.checkAlert(f.code, host)
}

// checkAlert checks that an alert with a code fires if the metrics of the nodes
// stay as they are for five minutes.
func (s *site) checkAlert(code string, host *Host) {
	counted := regexp.MustCompile(`(?m)"` + code + `".*} [1-9]`) // not while the member is only suspected
	s.eventually("the metrics", func() (string, bool) { return "", counted.Match(s.get(host, "metrics")) })
	var metrics promtest.Recording
	scrapes := make(map[string]string)
	for _, h := range []*Host{s.a, s.b, host} {
		scrapes[h.Addr] = string(s.get(h, "metrics"))
	}
	for range 5 * time.Minute / promtest.Interval {
		for instance, scrape := range scrapes {
			metrics.Add(instance, scrape)
		}
		metrics.EndRound()
	}
	fired := promtest.Fired(`code="`+code+`"`) + " or " + promtest.Fired(`cause="`+code+`"`)
	metrics.Verify(s.t, "../../../promcollector/alerts/memberlist.yml", []string{fired}, nil)
}

// eventually repeats a check until it holds.
func (s *site) eventually(what string, check func() (seen string, ok bool)) {
	for limit := time.Now().Add(2 * time.Minute); ; time.Sleep(time.Second) {
		seen, ok := check()
		if ok {
			s.t.Logf("%s: %s", what, seen)
			return
		}
		if time.Now().After(limit) {
			s.t.Fatalf("waiting in vain for %s: %s", what, seen)
		}
	}
}

// command returns the output of "memberlist members".
func (s *site) command(source string) string {
	cmd := s.operator.Memberlist("members", "-label", right[1], "-key-file", "/dev/stdin", source)
	cmd.Stdin = strings.NewReader(right[3])
	out, _ := cmd.CombinedOutput()
	return string(out)
}

// get returns a route of the status page on a host.
func (s *site) get(h *Host, route string) []byte {
	req, _ := http.NewRequestWithContext(s.t.Context(), http.MethodGet, "http://"+h.Addr+":8080/"+route, nil)
	resp, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(req)
	if err != nil {
		s.t.Fatal(err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		s.t.Fatal(err)
	}
	return body
}

// findings returns the texts of the causes and problems on a page, by code.
func (s *site) findings(h *Host) map[string]string {
	var page struct {
		Members  []struct{ Code, Cause string }
		Problems []struct{ Code, Severity, Text string }
	}
	if err := json.Unmarshal(s.get(h, "json"), &page); err != nil {
		s.t.Fatal(err)
	}
	findings := make(map[string]string)
	for _, m := range page.Members {
		if m.Code != "" {
			findings[m.Code] = m.Cause
		}
	}
	for _, p := range page.Problems {
		if p.Severity != "info" {
			findings[p.Code] = p.Text
		}
	}
	return findings
}
