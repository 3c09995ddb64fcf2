//go:build unix

package browsertest

import (
	"io"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/testutil/proctest"
	"github.com/memberlist/memberlist/status"
)

// Real processes are killed, paused and stopped. The page tells these apart, and an open
// dialog follows its member.
func TestCausesOfRealProcesses(t *testing.T) {
	t.Parallel()
	b := open(t, "about:blank")
	program := filepath.Join(proctest.Build(t, "../..", "./examples/node"), "node")
	conf := memberlist.DefaultLANConfig()
	conf.Name, conf.BindAddr, conf.BindPort, conf.LogOutput = "watcher", "127.0.0.1", 0, io.Discard
	watcher, err := memberlist.Create(conf)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { watcher.Shutdown() })
	start := func(name string) *proctest.Process {
		return proctest.Start(t, name, exec.Command(program, "-name", name, "-bind", "127.0.0.1:0", watcher.LocalNode().Address()))
	}
	killed, paused, stopped := start("killed"), start("paused"), start("stopped")
	b.navigate(serve(t, status.Handler(watcher)))
	b.awaitText("#summary", "4 members are alive.")

	b.eval("details('stopped')")
	b.awaitText("#d-facts", "alive since")
	stopped.Signal(syscall.SIGTERM)
	b.awaitText("#d-text", "It did not fail.")

	b.eval("details('killed')")
	b.awaitText("#d-facts", "alive since")
	killed.Signal(syscall.SIGKILL)
	b.awaitText("#d-facts", "dead since")
	b.awaitText("#d-text", "the process has ended")
	b.awaitText("#problems", "killed failed. Probable cause: the process has ended.")

	b.eval("details('paused')")
	paused.Signal(syscall.SIGSTOP)
	b.awaitText("#problems", "Probable cause: the process is paused")
	b.awaitText("#d-text", "the process is paused")
	paused.Signal(syscall.SIGCONT)
	b.awaitText("#d-text", "paused has been alive")
	b.wantNoErrors()
}
