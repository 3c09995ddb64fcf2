package netnstest

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/internal/testutil/proctest"
)

// InsideSite is Inside for tests that use NewLAN. It builds the programs that
// their hosts run.
func InsideSite(t *testing.T) bool {
	t.Helper()
	return insideSite(t, "cmd/memberlist", "internal/test/netnstest/node")
}

// insideSite is InsideSite with the programs in these folders of the module.
func insideSite(t *testing.T, programs ...string) bool {
	t.Helper()
	longtest.Require(t)
	longtest.RequireProgram(t, "nft", "nsenter")
	folder := os.Getenv(envPrograms)
	if folder == "" {
		var packages []string
		for _, program := range programs {
			packages = append(packages, "github.com/memberlist/memberlist/"+program)
		}
		folder = proctest.Build(t, ".", packages...)
	}
	return Inside(t, "ip link set lo up; mount -t tmpfs none /run", envPrograms+"="+folder)
}

// envPrograms is the environment variable with the folder of the programs.
const envPrograms = "MEMBERLIST_TEST_PROGRAMS"

// lans counts the calls of NewLAN.
var lans atomic.Int32

// LAN is a bridge with hosts. The test reaches them from the address 254.
type LAN struct {
	t      *testing.T
	number int32
}

// NewLAN returns a network without hosts.
func NewLAN(t *testing.T) *LAN {
	l := &LAN{t, lans.Add(1)}
	shell(t, exec.Command("sh"), "ip link add lan%d up type bridge; ip addr add %s/24 dev lan%[1]d", l.number, l.Addr(254))
	return l
}

// Addr returns the address with a host number.
func (l *LAN) Addr(number int) string { return fmt.Sprintf("10.77.%d.%d", l.number, number) }

// Host is a network namespace with the interface eth0.
type Host struct {
	Addr string
	t    *testing.T
	name string
}

// Host adds a host.
func (l *LAN) Host(number int) *Host {
	h := &Host{l.Addr(number), l.t, fmt.Sprintf("h%d-%d", l.number, number)}
	shell(l.t, exec.Command("sh"), "ip netns add %s; ip -n %[1]s link set lo up", h.name)
	l.connect(h, "eth0", h.Addr)
	return h
}

// connect gives a host an interface in this network.
func (l *LAN) connect(h *Host, device, addr string) {
	shell(l.t, exec.Command("sh"), "ip link add %s-%s master lan%d up type veth peer name %[2]s netns %[1]s", h.name, device, l.number)
	h.Shell("ip addr add %s/24 dev %s; ip link set %[2]s up", addr, device)
}

// Shell runs shell commands on the host, which must succeed.
func (h *Host) Shell(format string, args ...any) {
	h.t.Helper()
	shell(h.t, h.command("sh"), format, args...)
}

// Drop discards the packets that match a rule of nftables, in the hook "input"
// or "output". Those between the host and the test still pass.
func (h *Host) Drop(hook, rule string) {
	h.t.Helper()
	tester := h.Addr[:strings.LastIndexByte(h.Addr, '.')] + ".254"
	h.Shell(`nft add table ip t; nft add chain ip t %s '{ type filter hook %[1]s priority 0; }'
		nft add rule ip t %[1]s ip saddr != %s ip daddr != %[2]s %s drop`, hook, tester, rule)
}

// Memberlist returns the command memberlist, to run on the host.
func (h *Host) Memberlist(args ...string) *exec.Cmd {
	return h.command(filepath.Join(os.Getenv(envPrograms), "memberlist"), args...)
}

// StartNode starts the program in the folder node, and waits until it has
// joined or given up. It has the ports 7946 and, for its status page, 8080.
func (h *Host) StartNode(args ...string) *os.Process {
	h.t.Helper()
	cmd := h.command(filepath.Join(os.Getenv(envPrograms), "node"), args...)
	_, out := proctest.StartPiped(h.t, "the node on "+h.Addr, cmd)
	if _, err := bufio.NewReader(out).ReadString('\n'); err != nil {
		h.t.Fatalf("the node on %s has ended", h.Addr)
	}
	return cmd.Process
}

func (h *Host) command(program string, args ...string) *exec.Cmd {
	cmd := exec.Command("nsenter", append([]string{"--net=/run/netns/" + h.name, program}, args...)...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	return cmd
}

func shell(t *testing.T, sh *exec.Cmd, format string, args ...any) {
	t.Helper()
	sh.Args = append(sh.Args, "-ec", fmt.Sprintf(format, args...))
	if out, err := sh.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v: %s", sh, err, out)
	}
}
