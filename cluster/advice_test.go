package cluster

import (
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/internal/util/text"
)

func TestShellReadsAdvisedCommand(t *testing.T) {
	t.Parallel()
	if runtime.GOOS == "windows" {
		t.Skip("bash may be the launcher of WSL, which changes the arguments or has no Linux to start")
	}
	longtest.RequireProgram(t, "bash")
	names := []string{"web-1", "-x", "it's", "$(echo a) `echo b` *", "a;b\\", "two  spaces", "new\nline1", "\xff\x1b[2J", "Grüße", "~"}
	conf := &memberlist.Config{Label: "my shop", SecretKey: make([]byte, 16)}
	advice := adviseRemoval(conf, "[::1]:7946", append([]string{strings.Repeat("x", maxCommand)}, names...))
	if text.Printable(advice) != advice {
		t.Errorf("a terminal would not show %q", advice)
	}
	_, command, _ := strings.Cut(advice, ": ")
	out, err := exec.Command("bash", "-c", `KEY_FILE=k; memberlist() { printf '%s\0' "$@"; }; `+command).Output()
	want := append([]string{"remove", "-label", "my shop", "-key-file", "k", "[::1]:7946", "--"}, names...)
	if got := strings.Split(strings.TrimSuffix(string(out), "\x00"), "\x00"); err != nil || !slices.Equal(got, want) {
		t.Errorf("%s\nhas the arguments %q (%v), want %q", command, got, err, want)
	}
}
