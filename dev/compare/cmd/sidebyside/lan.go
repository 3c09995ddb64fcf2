package main

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"os/exec"
	"strconv"
	"strings"
)

// lan is a bridge in a network namespace of its own. Each of its hosts is another
// namespace, with one process and a cable to the bridge. A namespace ends with
// its process, so nothing remains, and the network of the machine is untouched.
// It needs the programs unshare, nsenter and ip, but not root.
type lan struct {
	holder *exec.Cmd // the process in the namespace of the bridge
	input  io.Closer // the holder ends when its input is closed
}

// newLAN returns a bridge without hosts.
func newLAN() (*lan, error) {
	holder := exec.Command("unshare", "--user", "--map-root-user", "--net",
		"sh", "-ec", "ip link add br0 up type bridge; echo; exec cat")
	var stderr bytes.Buffer
	holder.Stderr = &stderr
	input, err := holder.StdinPipe()
	if err != nil {
		return nil, err
	}
	output, err := holder.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := holder.Start(); err != nil {
		return nil, fmt.Errorf("create a network namespace: %w", err)
	}
	if _, err := bufio.NewReader(output).ReadByte(); err != nil {
		err = holder.Wait()
		return nil, fmt.Errorf("create a network namespace: %w: %s", err, bytes.TrimSpace(stderr.Bytes()))
	}
	return &lan{holder, input}, nil
}

// close ends the bridge.
func (l *lan) close() {
	_ = l.input.Close()
	_ = l.holder.Wait()
}

// pid returns the number by which programs find the namespaces of the bridge.
func (l *lan) pid() string { return strconv.Itoa(l.holder.Process.Pid) }

// startHost starts a process on the host with a number, of count hosts in all.
func (l *lan) startHost(number, count int, s Setup) (*process, error) {
	s.Bind = ipOf(number)
	p, err := startProcess(s, "nsenter", "--target", l.pid(), "--user", "--preserve-credentials",
		"unshare", "--net", "sh", "-ec", `printf %s "$0" | ip -batch -; exec "$@"`, l.hostSettings(number, count))
	if err != nil {
		return nil, err
	}
	if err := l.setPort(number, "master", "br0", "up"); err != nil {
		_ = p.stop()
		return nil, err
	}
	return p, nil
}

// hostSettings returns the commands of ip that set a host up. Its neighbors are
// permanent, because all namespaces share one ARP table with 1,024 places.
func (l *lan) hostSettings(number, count int) string {
	var b strings.Builder
	fmt.Fprintf(&b, "link add eth0 address %s type veth peer name %s netns %s\n", macOf(number), portOf(number), l.pid())
	fmt.Fprintf(&b, "address add %s/24 dev eth0\n", ipOf(number))
	b.WriteString("link set eth0 addrgenmode none\nlink set eth0 up\nlink set lo up\n")
	for other := range count {
		fmt.Fprintf(&b, "neighbor add %s lladdr %s dev eth0\n", ipOf(other), macOf(other))
	}
	return b.String()
}

// pullCable disconnects a host. No host gets an error: the packets just vanish.
func (l *lan) pullCable(number int) error { return l.setPort(number, "nomaster") }

// setPort changes the port of a host at the bridge.
func (l *lan) setPort(number int, settings ...string) error {
	ip := exec.Command("nsenter", "--target", l.pid(), "--user", "--preserve-credentials", "--net", "ip", "link", "set", portOf(number))
	ip.Args = append(ip.Args, settings...)
	if out, err := ip.CombinedOutput(); err != nil {
		return fmt.Errorf("%v: %w: %s", ip, err, out)
	}
	return nil
}

func ipOf(number int) string   { return fmt.Sprintf("10.77.0.%d", number+1) }
func macOf(number int) string  { return fmt.Sprintf("02:00:00:00:00:%02x", number+1) }
func portOf(number int) string { return fmt.Sprint("port", number) }
