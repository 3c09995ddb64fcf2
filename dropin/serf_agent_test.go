//go:build unix

package memberlist_test

import (
	"encoding/json"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"
)

// This file runs Serf agents as processes on loopback.

// serfPrograms has the path of the program serf, by the library that it was
// built with: withReference or withThisLibrary.
type serfPrograms map[bool]string

func buildSerf(t *testing.T) serfPrograms {
	t.Helper()
	programs := make(serfPrograms)
	for _, ours := range []bool{withReference, withThisLibrary} {
		m := newModule(t, ours, "github.com/hashicorp/serf "+serfVersion)
		m.mustRun(t, "go", "build", "-o", "serf", "github.com/hashicorp/serf/cmd/serf")
		m.checkLibrary(t)
		programs[ours] = filepath.Join(m.dir, "serf")
	}
	return programs
}

// agent is one process of a Serf agent.
type agent struct {
	t         *testing.T
	programs  serfPrograms
	name      string
	ours      bool
	addr, rpc string // of gossip and of the commands
	logFile   string
	process   *os.Process
	ended     chan struct{} // closed when the process has ended
}

// start starts an agent, and waits until it answers commands. It joins seed,
// unless that is nil. It answers the query "who" with its name.
func (p serfPrograms) start(t *testing.T, name string, ours bool, addr string, seed *agent) *agent {
	t.Helper()
	a := &agent{
		t: t, programs: p, name: name, ours: ours, addr: addr, rpc: freeAddr(t),
		logFile: filepath.Join(t.TempDir(), "log"), ended: make(chan struct{}),
	}
	log, err := os.Create(a.logFile)
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	cmd := exec.Command(p[ours], "agent", "-node", name, "-bind", addr, "-rpc-addr", a.rpc,
		"-event-handler", "query:who=printf "+name)
	if seed != nil {
		cmd.Args = append(cmd.Args, "-join", seed.addr)
	}
	cmd.Stdout, cmd.Stderr = log, log
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	a.process = cmd.Process
	go func() {
		_ = cmd.Wait() // the tests look at the log instead
		close(a.ended)
	}()
	t.Cleanup(a.cleanUp)
	eventually(t, name+" answers commands", func() bool { return a.members()[name].Status == "alive" })
	return a
}

func (a *agent) cleanUp() {
	a.kill()
	if a.t.Failed() {
		a.t.Logf("log of %s (with this library: %t):\n%s", a.name, a.ours, a.log())
	}
}

// leave makes the agent leave in the orderly way, and waits until it has ended.
func (a *agent) leave() { a.stop(syscall.SIGINT) }

// kill ends the process without a word to the others.
func (a *agent) kill() { a.stop(syscall.SIGKILL) }

func (a *agent) stop(signal syscall.Signal) {
	_ = a.process.Signal(signal) // it may have ended already
	<-a.ended
}

// command runs a command of the program serf against the agent.
func (a *agent) command(name string, args ...string) ([]byte, error) {
	args = append([]string{name, "-rpc-addr", a.rpc}, args...)
	return exec.Command(a.programs[withReference], args...).Output()
}

// serfMember is a row of the command "members".
type serfMember struct{ Name, Addr, Status string }

// members returns the members that the agent lists, by name. It returns none if
// the agent does not answer.
func (a *agent) members() map[string]serfMember {
	var list struct{ Members []serfMember }
	if out, err := a.command("members", "-format", "json"); err != nil || json.Unmarshal(out, &list) != nil {
		return nil
	}
	byName := make(map[string]serfMember)
	for _, m := range list.Members {
		byName[m.Name] = m
	}
	return byName
}

// log returns what the agent has printed so far.
func (a *agent) log() string {
	text, err := os.ReadFile(a.logFile)
	if err != nil {
		a.t.Error(err)
	}
	return string(text)
}

// count returns how often the log of the agent contains a text.
func (a *agent) count(format string, args ...any) int {
	return strings.Count(a.log(), fmt.Sprintf(format, args...))
}

// freeAddr returns an address on loopback whose port is free. The port is below
// the range from which systems choose, so that no connection takes it while its
// agent restarts. No port is returned twice.
func freeAddr(t *testing.T) string {
	t.Helper()
	const firstPort, ports = 20000, 10000
	start := int64(os.Getpid()) * 100 // apart from other processes that run this test
	for range ports {
		addr := fmt.Sprint("127.0.0.1:", firstPort+(start+portsTried.Add(1))%ports)
		if l, err := net.Listen("tcp", addr); err == nil {
			l.Close()
			return addr
		}
	}
	t.Fatal("no port is free")
	return ""
}

// portsTried counts the ports that freeAddr has tried.
var portsTried atomic.Int64

// eventually waits for a condition. The limit only ends a test that hangs.
func eventually(t *testing.T, what string, ok func() bool) {
	t.Helper()
	for end := time.Now().Add(2 * time.Minute); !ok(); time.Sleep(100 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("this does not happen: %s", what)
		}
	}
}
