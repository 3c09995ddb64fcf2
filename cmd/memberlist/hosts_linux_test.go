package main

import (
	"bufio"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/memberlist/memberlist/internal/test/netnstest"
)

// TestBetweenHosts runs each command on another host than the nodes, with each
// transport. The first node is asked at its second address. The host of the
// operator has a default route through another network, and a proxy that does
// not work.
func TestBetweenHosts(t *testing.T) {
	if !netnstest.InsideSite(t) {
		return
	}
	files, folder := certificates(t), t.TempDir()
	pem, keyFile := filepath.Join(folder, "all.pem"), filepath.Join(folder, "key")
	if err := exec.Command("sh", "-ec", "cat "+files.cert+" "+files.key+" >"+pem+"; echo '"+string(secretKey)+"' >"+keyFile).Run(); err != nil {
		t.Fatal(err)
	}
	for name, flags := range map[string]struct{ node, command []string }{
		"UDP": {},
		"TCP": {[]string{"-tcp"}, []string{"-tcp"}},
		"TLS": {[]string{"-tcp", "-pem", pem}, []string{"-tls-ca", pem, "-tls-cert", pem, "-tls-key", pem}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			lan := netnstest.NewLAN(t)
			a, b, operator := lan.Host(1), lan.Host(2), lan.Host(3)
			addr, page := lan.Addr(11), lan.Addr(11)+":8080/"
			a.Shell("ip addr add %s/24 dev eth0", addr)
			operator.Shell("ip link add wan up type veth peer name x; ip link set x up; ip addr add 10.78.0.3/24 dev wan; ip route add default via 10.78.0.1")
			node := append(flags.node, "-label", "shop", "-key", string(secretKey))
			a.StartNode(append(node, "-name", "a", "-advertise", a.Addr)...)
			b.StartNode(append(node, "-name", "b", "-advertise", b.Addr, a.Addr)...)
			command := func(args ...string) *exec.Cmd {
				cmd := operator.Memberlist(append(append(args, "-key-file", keyFile, "-timeout", "30s"), flags.command...)...)
				cmd.Env = append(os.Environ(), "HTTP_PROXY=http://127.0.0.1:3128", "NO_PROXY=", "no_proxy=")
				return cmd
			}
			for args, want := range map[string]string{
				"members " + addr:        `(?s)\na +\S+ +alive .*\nb +\S+ +alive `,
				"members " + page:        `(?s)\na +\S+ +alive .*\nb +\S+ +alive `,
				"ping " + addr + " a":    `^\d\S*s\n$`,
				"explain " + addr + " b": `^b is alive`,
				"explain " + page + " b": `^b has been alive`,
				"problems -json " + page: `^\[`,
				"keys " + addr:           `^a\t\S+\nb\t\S+\n$`,
			} {
				cmd := command(append(strings.Fields(args), "-label", "shop")...)
				cmd.Stderr = t.Output() // notes, such as that a page needs no key
				out, err := cmd.Output()
				if err != nil || !regexp.MustCompile(want).Match(out) {
					t.Errorf("%s: %v\n%s", args, err, out)
				}
			}
			if out, _ := command("members", addr).CombinedOutput(); !strings.HasSuffix(string(out), "add -label LABEL.\n") {
				t.Errorf("without the label: %s", out)
			}
			if out, _ := command("members", lan.Addr(99)).CombinedOutput(); !strings.Contains(string(out), "No host answers") {
				t.Errorf("at an unused address: %s", out)
			}
			if line := firstLine(t, command("watch", "-label", "shop", addr)); !strings.Contains(line, " a is alive") {
				t.Errorf("watch: %s", line)
			}
		})
	}
}

// firstLine starts a program, and ends it when it has printed a line.
func firstLine(t *testing.T, cmd *exec.Cmd) string {
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _, _ = cmd.Process.Kill(), cmd.Wait() }()
	line, _ := bufio.NewReader(out).ReadString('\n')
	return line
}
