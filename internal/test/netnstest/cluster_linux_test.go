package netnstest

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

// host is a process in its own network namespace, which runs one node. The test
// writes commands to the standard input of the process. It reads events and the
// results of the commands from the standard output.
type host struct {
	name        string
	addr        netip.Addr
	cmd         *exec.Cmd
	stdin       io.WriteCloser
	results     chan string               // results of commands
	exited      chan struct{}             // closed when the process has ended
	reportDelay func(delay time.Duration) // see measureDelay

	mu      sync.Mutex
	members map[string]string // address and metadata of the members that the host knows
	lost    []string          // members that have left or failed since the last call to takeLost
}

// cluster is a set of hosts connected by a relay.
type cluster struct {
	t     *testing.T
	relay *relay
	hosts []*host

	maxDelay atomic.Int64 // longest delay passed to reportDelay since the last reset, in nanoseconds
}

// newCluster starts n hosts, which do not know each other yet.
func newCluster(t *testing.T, n int, defaults conditions) *cluster {
	t.Helper()
	c := &cluster{t: t, relay: newRelay(defaults, longtest.Rand(t))}
	go measureDelay(t.Context().Done(), c.reportDelay)
	for i := range n {
		c.start(fmt.Sprintf("h%d", i+1), netip.AddrFrom4([4]byte{10, 77, 0, byte(i + 1)}))
	}
	return c
}

// reportDelay sets maxDelay to delay if that is longer.
func (c *cluster) reportDelay(delay time.Duration) {
	for {
		longest := c.maxDelay.Load()
		if int64(delay) <= longest || c.maxDelay.CompareAndSwap(longest, int64(delay)) {
			return
		}
	}
}

// measureDelay measures how long the operating system does not schedule this
// process. It calls report after each tick with the time since the last tick.
// That is 10 ms if the process runs without interruption.
func measureDelay(done <-chan struct{}, report func(delay time.Duration)) {
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for last := time.Now(); ; {
		select {
		case <-tick.C:
			now := time.Now()
			report(now.Sub(last))
			last = now
		case <-done:
			return
		}
	}
}

// start starts a host. It skips the test if the system does not allow network
// namespaces or TUN devices.
func (c *cluster) start(name string, addr netip.Addr) *host {
	c.t.Helper()
	h := &host{name: name, addr: addr, reportDelay: c.reportDelay, results: make(chan string, 10), exited: make(chan struct{}), members: make(map[string]string)}
	testSocket, hostSocket, err := socketPair()
	if err != nil {
		c.t.Fatal(err)
	}
	defer testSocket.Close()
	stdout := h.command(c.t, hostSocket)
	err = h.cmd.Start()
	hostSocket.Close()
	if err != nil {
		c.t.Skipf("cannot create a network namespace: %v", err)
	}
	c.t.Cleanup(func() { c.kill(h) })
	lines := bufio.NewScanner(stdout)
	device, err := receiveTun(testSocket)
	if err != nil {
		lines.Scan() // the process has written its error
		c.t.Skipf("cannot configure the host: %s", lines.Text())
	}
	// The fault changedAddress moves the host to its second address.
	secondAddr := netip.AddrFrom4([4]byte{10, 77, 0, 100 + addr.As4()[3]})
	c.relay.attach(name, device, addr, secondAddr)
	for lines.Scan() && lines.Text() != "ready" {
		if !h.handleEvent(lines.Text()) {
			c.t.Fatalf("%s: %s", name, lines.Text())
		}
	}
	go h.readOutput(lines)
	c.hosts = append(c.hosts, h)
	return h
}

// command prepares the process of a host, which starts in a new network
// namespace. If the test does not run as root, the process also needs a new
// user namespace. The process sends its TUN device over socket.
func (h *host) command(t *testing.T, socket *os.File) (stdout io.Reader) {
	t.Helper()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	h.cmd = exec.Command(self)
	h.cmd.Env = append(os.Environ(), envHostName+"="+h.name, envHostAddr+"="+h.addr.String())
	h.cmd.ExtraFiles = []*os.File{socket}
	h.cmd.Stderr = os.Stderr
	h.cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET, Pdeathsig: syscall.SIGKILL}
	if os.Geteuid() != 0 {
		h.cmd.SysProcAttr.Cloneflags |= syscall.CLONE_NEWUSER
		h.cmd.SysProcAttr.UidMappings = []syscall.SysProcIDMap{{ContainerID: 0, HostID: os.Getuid(), Size: 1}}
	}
	h.stdin, err = h.cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	if stdout, err = h.cmd.StdoutPipe(); err != nil {
		t.Fatal(err)
	}
	return stdout
}

// socketPair returns a pair of connected Unix sockets, one for the test and one
// for the host process.
func socketPair() (testSocket, hostSocket *os.File, err error) {
	fds, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, nil, err
	}
	return os.NewFile(uintptr(fds[0]), "test"), os.NewFile(uintptr(fds[1]), "host"), nil
}

// kill kills a host and removes it from the cluster. Its namespace ends with
// the process.
func (c *cluster) kill(h *host) {
	_ = h.cmd.Process.Kill() // fails if the process has already ended
	_ = h.cmd.Wait()         // returns an error, because the process was killed
	_ = c.relay.detach(h.name)
	c.hosts = slices.DeleteFunc(c.hosts, func(other *host) bool { return other == h })
}

// readOutput reads the output of a host until it ends. Each line is an event or
// the result of a command.
func (h *host) readOutput(lines *bufio.Scanner) {
	defer close(h.exited)
	for lines.Scan() {
		if !h.handleEvent(lines.Text()) {
			h.results <- lines.Text()
		}
	}
}

// handleEvent processes a line of a host's output if it is an event. It returns
// false for all other lines, which are results of commands.
func (h *host) handleEvent(line string) bool {
	event, rest, _ := strings.Cut(line, " ")
	member, info, _ := strings.Cut(rest, " ")
	h.mu.Lock()
	defer h.mu.Unlock()
	switch event {
	case "join", "update":
		h.members[member] = info
	case "leave":
		delete(h.members, member)
		h.lost = append(h.lost, member)
	case "delay":
		if delay, err := time.ParseDuration(rest); err == nil {
			h.reportDelay(delay)
		}
	default:
		return false
	}
	return true
}

// memberNames returns the names of the members that the host knows.
func (h *host) memberNames() string {
	h.mu.Lock()
	defer h.mu.Unlock()
	var all []string
	for name := range h.members {
		all = append(all, name)
	}
	slices.Sort(all)
	return strings.Join(all, " ")
}

// memberInfo returns the address and metadata that the host has for a member.
func (h *host) memberInfo(name string) string {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.members[name]
}

// takeLost returns the members that have left or failed since the last call.
func (h *host) takeLost() (members []string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	members, h.lost = h.lost, nil
	return members
}

// run sends a command to the host and waits for its result.
func (h *host) run(format string, args ...any) error {
	text := fmt.Sprintf(format, args...)
	if _, err := fmt.Fprintln(h.stdin, text); err != nil {
		return err
	}
	select {
	case line := <-h.results:
		if !strings.HasSuffix(line, " <nil>") { // the line ends with the command's error
			return fmt.Errorf("%s: %s: %s", h.name, text, line)
		}
		return nil
	case <-h.exited:
		return errors.New(h.name + " has exited")
	case <-time.After(20 * time.Second):
		return fmt.Errorf("%s has not finished %q", h.name, text)
	}
}

// joinAll makes all hosts except the first one join two hosts: the first one
// and the one in the middle of the list. Errors are only logged, because these
// two hosts may be unreachable.
func (c *cluster) joinAll() {
	c.t.Helper()
	for _, h := range c.hosts[1:] {
		if err := h.run("join %s %s", c.hosts[0].addr, c.hosts[len(c.hosts)/2].addr); err != nil {
			c.t.Log(err)
		}
	}
}

// eventually waits until ok returns true, and fails the test if that takes
// longer than limit. If join is true, it calls joinAll every three seconds.
// state describes in the log what the test waits for.
func (c *cluster) eventually(limit time.Duration, join bool, state string, ok func() bool) {
	c.t.Helper()
	begun := time.Now()
	for next := begun.Add(3 * time.Second); !ok(); time.Sleep(20 * time.Millisecond) {
		if time.Since(begun) > limit {
			for _, h := range c.hosts {
				c.t.Logf("%s knows %s", h.name, h.memberNames())
			}
			c.t.Fatalf("not within %v: %s", limit, state)
		}
		if join && time.Now().After(next) {
			c.joinAll()
			next = time.Now().Add(3 * time.Second)
		}
	}
	c.t.Logf("%s after %v", state, time.Since(begun).Round(10*time.Millisecond))
}

// allExcept returns all hosts except h.
func (c *cluster) allExcept(h *host) (others []*host) {
	for _, other := range c.hosts {
		if other != h {
			others = append(others, other)
		}
	}
	return others
}

// names returns the sorted names of some hosts.
func names(hosts []*host) (all []string) {
	for _, h := range hosts {
		all = append(all, h.name)
	}
	slices.Sort(all)
	return all
}

// waitConverged waits until every host knows every other one. If join is true,
// it calls joinAll every three seconds. Then it resets the lists of lost
// members and maxDelay, for the next fault.
func (c *cluster) waitConverged(join bool) {
	c.t.Helper()
	want := strings.Join(names(c.hosts), " ")
	c.eventually(40*time.Second, join, "all hosts know all members", func() bool {
		return !slices.ContainsFunc(c.hosts, func(h *host) bool { return h.memberNames() != want })
	})
	time.Sleep(6 * probeTimeout) // suspected members need time for a refutation
	for _, h := range c.hosts {
		h.takeLost()
	}
	c.maxDelay.Store(0)
}

// checkAlive checks that none of the given hosts has considered another one of
// them dead. It skips the check if a process was not scheduled for more than
// half a probe timeout. In this case probes can fail without a network fault.
func (c *cluster) checkAlive(hosts []*host) {
	c.t.Helper()
	mustBeAlive := names(hosts)
	if maxDelay := time.Duration(c.maxDelay.Swap(0)); maxDelay > probeTimeout/2 {
		c.t.Logf("check skipped: a process was not scheduled for %v", maxDelay)
		return
	}
	for _, h := range hosts {
		for _, member := range h.takeLost() {
			if slices.Contains(mustBeAlive, member) {
				c.t.Errorf("%s considers %s dead", h.name, member)
			}
		}
	}
}
