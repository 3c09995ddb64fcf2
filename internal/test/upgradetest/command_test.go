package upgradetest

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/memberlist/memberlist/internal/test/longtest"
	"github.com/memberlist/memberlist/internal/test/proctest"
)

// TestCommand uses the current command on members of each release that has Sync.
func TestCommand(t *testing.T) {
	longtest.Require(t)
	longtest.RequireProgram(t, "git")
	t.Parallel()
	command := build(t, "../../..", "./cmd/memberlist")
	t.Run("current", func(t *testing.T) { useCommand(t, command, build(t, ".", "./testdata/unconfirmed")) })
	for _, release := range releases[1:] {
		t.Run(release.version, func(t *testing.T) {
			useCommand(t, command, build(t, checkOut(t, release.commit), "./programs/unconfirmed"))
		})
	}
}

// useCommand runs the test with the paths of two programs.
func useCommand(t *testing.T, command, program string) {
	c := &cluster{t: t, dir: t.TempDir(), members: make(map[string]*member)}
	m := c.start(program, "members")
	newCommand := func(name string, args ...string) *exec.Cmd {
		flags := []string{name, "-label", fmt.Sprint("unconfirmed-", os.Getpid()), "-timeout", patience.String(), m.address}
		return exec.Command(command, append(flags, args...)...)
	}
	for _, step := range []struct {
		args, want string
		fails      bool
	}{
		{"put values key repaired", "repaired", false},
		{"delete values other", "had no key", false},
		{"put valeus key lost", `found no map "valeus"`, true},
	} {
		args := strings.Fields(step.args)
		out, err := newCommand(args[0], args[1:]...).CombinedOutput()
		if (err != nil) != step.fails || !strings.Contains(string(out), step.want) {
			t.Errorf("%s: %s, %v", step.args, out, err)
		}
	}

	// The command stays a member until its long output has been read.
	visitor, out := proctest.StartPiped(t, "command", newCommand("get", "values", "fits"))
	_, err := io.CopyN(io.Discard, out, 1)
	check(t, err)
	if got := m.do("sync")["error"]; !strings.Contains(got, context.DeadlineExceeded.Error()) {
		t.Errorf("Sync returned %s, although only the command had room for the write", got)
	}
	_, err = io.Copy(io.Discard, out)
	check(t, err)
	visitor.WantExit(0)
}
