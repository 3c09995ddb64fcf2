package netnstest

import (
	"encoding/json"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/core/stream"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

// Parts of shell scripts for the host c.
const (
	// resetStreams resets its connections to the other nodes.
	resetStreams = "ss -K state established dst %[1]s or dst %[2]s\n"
	// beginRules adds an empty chain for incoming packets, and endRules removes
	// it.
	beginRules = "nft add table ip f; nft add chain ip f in '{ type filter hook input priority 0; }'\n"
	endRules   = "nft delete table ip f\n"
	// The rules of a firewall.
	refuseStreams = "nft add rule ip f in tcp dport 7946 tcp flags syn reject with tcp reset\n"
	losePackets   = "nft add rule ip f in meta l4proto udp numgen random mod 100 '<' 25 drop\n"
	loseAll       = "nft add rule ip f in drop\n"
	rejectAll     = "nft add rule ip f in meta l4proto tcp reject with tcp reset; nft add rule ip f in reject\n"
)

// run runs a script on the host c. Its arguments are the addresses of a and b.
func (s *site) run(script string) {
	s.t.Helper()
	s.c.Shell(script+": %[1]s %[2]s", s.a.Addr, s.b.Addr)
}

// verdict is what the nodes a and b make of something that happens to c.
type verdict string

const (
	alive   verdict = "never declared dead"
	failed  verdict = "declared dead after a suspicion"
	crashed verdict = "declared dead at once"
	silent  verdict = "declared dead for the silence of its host"
)

// trouble is something that happens to the node c while it is watched.
type trouble struct {
	flags   []string // of all nodes
	cause   func(s *site, c *os.Process)
	allowed []verdict
	state   string // of c in the end
}

// scripted returns a trouble that a script causes, and that kills nobody.
func scripted(script string, flags ...string) trouble {
	return trouble{flags, func(s *site, _ *os.Process) { s.run(script) }, []verdict{alive}, "alive"}
}

var troubles = map[string]trouble{
	"reset":                       scripted(resetStreams),
	"refused":                     scripted(beginRules + refuseStreams + resetStreams + "sleep 4\n" + endRules),
	"refused with loss":           scripted(beginRules + refuseStreams + losePackets + resetStreams + "sleep 4\n" + endRules),
	"all is rejected":             scripted(beginRules + rejectAll + "sleep 1\n" + endRules),
	"refused without second path": scripted(beginRules+refuseStreams+resetStreams+"sleep 0.5\n"+endRules, "-tcp"),
	"stopped": {nil, func(s *site, c *os.Process) {
		s.run(fmt.Sprintf("kill -STOP %d\n%ssleep 1; kill -CONT %[1]d\n", c.Pid, resetStreams))
	}, []verdict{alive}, "alive"},
	"limit of files": {nil, func(s *site, c *os.Process) {
		s.run(fmt.Sprintf("prlimit --pid %d --nofile=3:\n%ssleep 3; prlimit --pid %[1]d --nofile=1024:\n", c.Pid, resetStreams))
	}, []verdict{alive}, "alive"},
	"limit of streams": {nil, func(s *site, _ *os.Process) {
		for range stream.MaxStreams + 10 {
			if conn, err := net.Dial("tcp", s.c.Addr+":7946"); err == nil {
				defer conn.Close()
			}
		}
		s.run(resetStreams + "sleep 2\n")
	}, []verdict{alive}, "alive"},
	"leave": {nil, func(_ *site, c *os.Process) { c.Signal(syscall.SIGTERM) }, []verdict{alive}, "left"},
	// The old address goes to a host that refuses connections. Probes may find
	// that before c has noticed the change.
	"change of address": {[]string{"-advertise", ""}, func(s *site, _ *os.Process) {
		s.c.Shell("ip addr flush dev eth0; ip addr add %s/24 dev eth0", s.lan.Addr(33))
		s.operator.Shell("ip addr add %s/24 dev eth0", s.c.Addr)
		for _, h := range []*Host{s.a, s.b} {
			h.Shell("ip neighbor flush all")
		}
	}, []verdict{alive, failed}, "alive"},
	"all three facts are imitated": {nil, func(s *site, _ *os.Process) {
		s.run(beginRules + rejectAll + resetStreams + "sleep 1.5\n" + endRules)
	}, []verdict{crashed}, "alive"},
	"killed":                     {nil, func(_ *site, c *os.Process) { c.Kill() }, []verdict{crashed}, "dead"},
	"killed without second path": {[]string{"-tcp"}, func(_ *site, c *os.Process) { c.Kill() }, []verdict{failed}, "dead"},

	"HostTimeout, outage":          scripted(beginRules+loseAll+"sleep 1.5\n"+endRules, "-host-timeout", "3s"),
	"HostTimeout, loss":            scripted(beginRules+losePackets+"sleep 4\n"+endRules, "-host-timeout", "1s"),
	"HostTimeout, all is rejected": scripted(beginRules+rejectAll+"sleep 1\n"+endRules, "-host-timeout", "1s"),
	"HostTimeout, stopped": {[]string{"-host-timeout", "1s"}, func(s *site, c *os.Process) {
		s.run(fmt.Sprintf("kill -STOP %d; sleep 3; kill -CONT %[1]d\n", c.Pid))
	}, []verdict{alive, failed}, "alive"},
	"HostTimeout, pulled cable": {[]string{"-host-timeout", "1s"}, func(s *site, _ *os.Process) {
		s.c.Shell("ip link set eth0 down")
	}, []verdict{silent}, "dead"},
}

// TestCrashOrTrouble checks with real sockets that only the three facts of a
// crash, or of a silent host, make a member dead without a suspicion.
func TestCrashOrTrouble(t *testing.T) {
	longtest.Require(t)
	longtest.RequireProgram(t, "ss", "prlimit")
	if !InsideSite(t) {
		return
	}
	var tests sync.WaitGroup // all at once, because they mostly wait
	for name, trouble := range troubles {
		tests.Go(func() { t.Run(name, trouble.check) })
	}
	tests.Wait()
}

func (tr trouble) check(t *testing.T) {
	s := newSite(t, tr.flags...)
	c := s.startWell(tr.flags...)
	// A firewall would answer a keepalive with a reset.
	s.eventually("four watch streams without keepalives", func() (string, bool) {
		out, _ := s.c.command("ss", "-Htno", "state", "established", "sport", "7946", "or", "dport", "7946").Output()
		return "", strings.Count(string(out), "\n")-strings.Count(string(out), "keepalive") >= 4
	})
	tr.cause(s, c)
	time.Sleep(3 * time.Second) // a suspicion after a refusal takes two
	s.eventually("the state "+tr.state, func() (string, bool) {
		for _, h := range []*Host{s.a, s.b} {
			if state, _ := s.viewOfC(h); state != tr.state {
				return state, false
			}
		}
		return "", true
	})
	for _, h := range []*Host{s.a, s.b} {
		if _, v := s.viewOfC(h); !slices.Contains(tr.allowed, v) {
			t.Errorf("at %s, c was %s; want one of %q", h.Addr, v, tr.allowed)
		}
	}
}

// viewOfC returns the state of c at a node, and its first verdict.
func (s *site) viewOfC(h *Host) (state string, v verdict) {
	var page struct {
		Members []struct{ Name, State string }
		History []struct{ Member, Text string } // the latest first
	}
	if err := json.Unmarshal(s.get(h, "json"), &page); err != nil {
		s.t.Fatal(err)
	}
	for _, m := range page.Members {
		if m.Name == "c" {
			state = m.State
		}
	}
	v = alive
	for _, e := range page.History {
		switch {
		case !strings.HasPrefix(e.Text, "failed"):
		case e.Member != "c":
			s.t.Errorf("at %s: %s", h.Addr, e.Text)
		case strings.Contains(e.Text, "its connection ended"):
			v = crashed
		case strings.Contains(e.Text, "within HostTimeout"):
			v = silent
		default:
			v = failed
		}
	}
	return state, v
}
