package netnstest

// This file gives the hosts of a LAN names and IPv6 addresses.

import (
	"fmt"
	"os"
	"os/exec"
	"testing"
)

// A stack is the address families that a host can use.
type stack string

const (
	ipv4Only  stack = "IPv4 only"
	dualStack stack = "dual stack"
	ipv6Only  stack = "IPv6 only"
)

// hostsFile is in the file system that insideSite mounts.
const hostsFile = "/run/hosts"

// useOwnHostsFile replaces /etc/hosts in the test's mount namespace.
func useOwnHostsFile(t *testing.T) {
	shell(t, exec.Command("sh"), "echo 127.0.0.1 localhost >%s; mount --bind %[1]s /etc/hosts", hostsFile)
}

// namedHost adds a host whose name has an address of each family, even if it uses
// only one. It needs useOwnHostsFile.
func (l *LAN) namedHost(number int, s stack) *Host {
	h, ipv6 := l.Host(number), l.ipv6Addr(number)
	shell(l.t, exec.Command("sh"), `printf '%%s %s\n' %s %s >>%s`, h.name, h.Addr, ipv6, hostsFile)
	if s == ipv4Only {
		return h
	}
	if _, err := os.Stat("/proc/net/if_inet6"); err != nil {
		l.t.Skip("no IPv6:", err)
	}
	shell(l.t, exec.Command("sh"), "ip addr replace %s/64 dev lan%d nodad", l.ipv6Addr(254), l.number)
	h.Shell("ip addr add %s/64 dev eth0 nodad", ipv6)
	if s == ipv6Only {
		h.Shell("ip addr del %s/24 dev eth0", h.Addr)
		h.Addr = ipv6
	}
	return h
}

func (l *LAN) ipv6Addr(number int) string { return fmt.Sprintf("fd77:%d::%d", l.number, number) }
