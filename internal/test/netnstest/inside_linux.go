package netnstest

import (
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"slices"
	"syscall"
	"testing"

	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

// Inside runs a test in new namespaces for the network and for mounts, in which
// it has the permissions of root. It starts the same test again as a process
// there, and returns true in this process, after the shell commands in setup.
// In the original process, it returns false when the test has ended. env has
// further environment variables for the new process.
func Inside(t *testing.T, setup string, env ...string) bool {
	t.Helper()
	const inside = "MEMBERLIST_TEST_IN_NAMESPACE"
	longtest.RequireProgram(t, "ip")
	if os.Getenv(inside) != "" {
		if out, err := exec.Command("sh", "-ec", setup).CombinedOutput(); err != nil {
			t.Skipf("no permission to configure the network: %v %s", err, out)
		}
		return true
	}
	cmd := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$", "-test.v")
	cmd.Env = slices.Concat(os.Environ(), env, []string{inside + "=1"})
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags:  syscall.CLONE_NEWUSER | syscall.CLONE_NEWNS | syscall.CLONE_NEWNET,
		UidMappings: []syscall.SysProcIDMap{{HostID: os.Getuid(), Size: 1}},
		GidMappings: []syscall.SysProcIDMap{{HostID: os.Getgid(), Size: 1}},
	}
	out, err := cmd.CombinedOutput()
	if errors.Is(err, fs.ErrPermission) || errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EINVAL) {
		t.Skip("no permission to create namespaces:", err)
	}
	if t.Logf("%s", out); err != nil {
		t.Error(err)
	}
	return false
}
