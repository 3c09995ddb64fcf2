package netnstest

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/memberlist/memberlist"
)

// Environment variables with the name and the address of a host. If they are
// set, the test binary runs as a host process and runs no tests.
const (
	envHostName = "MEMBERLIST_TEST_HOST"
	envHostAddr = "MEMBERLIST_TEST_HOST_ADDR"
)

// TestMain runs the tests or, if envHostName is set, a host.
func TestMain(m *testing.M) {
	if name := os.Getenv(envHostName); name != "" {
		if err := runHost(name, os.Getenv(envHostAddr)); err != nil {
			fmt.Println("failed:", err)
			os.Exit(1)
		}
		os.Exit(0)
	}
	os.Exit(m.Run())
}

// port is the port of all nodes.
const port = 7946

// runHost is the main function of a host process. It creates the TUN device,
// sends it to the test process and starts a node. Then it executes the commands
// from standard input. It writes their results and all membership events to
// standard output.
func runHost(name, addr string) error {
	fd, err := openTun()
	if err != nil {
		return err
	}
	ip, err := netip.ParseAddr(addr)
	if err != nil {
		return err
	}
	if err := enableInterface(device, ip); err != nil {
		return err
	}
	if err := enableInterface("lo", netip.Addr{}); err != nil {
		return err
	}
	// File descriptor 3 is the socket that host.command passes to the process.
	if err := sendTun(os.NewFile(3, "socket"), fd); err != nil {
		return err
	}
	list, err := createNode(name, ip)
	if err != nil {
		return err
	}
	fmt.Println("ready")
	go measureDelay(nil, func(delay time.Duration) {
		if delay > probeTimeout/2 {
			fmt.Println("delay", delay)
		}
	})
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		verb, rest, _ := strings.Cut(lines.Text(), " ")
		list, err = execute(list, name, verb, rest)
		fmt.Println("done", verb, err)
	}
	return nil
}

// execute executes a command of the test. It returns list or, after the command
// restart, the new node.
func execute(list *memberlist.Memberlist, name, verb, rest string) (*memberlist.Memberlist, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Second)
	defer cancel()
	switch verb {
	case "join":
		_, err := list.JoinContext(ctx, strings.Fields(rest))
		return list, err
	case "update":
		return list, list.UpdateMeta(ctx, []byte(rest))
	case "explain": // MEMBER CAUSE
		member, cause, _ := strings.Cut(rest, " ")
		if text := list.Explain(member); !strings.Contains(text, cause) {
			return list, errors.New(text)
		}
		return list, nil
	case "move": // change the host's address; the node still uses the old one
		ip, err := netip.ParseAddr(rest)
		if err != nil {
			return list, err
		}
		return list, enableInterface(device, ip)
	case "restart": // restart the node with another address
		ip, err := netip.ParseAddr(rest)
		if err != nil {
			return list, err
		}
		if err := list.Shutdown(); err != nil {
			return list, err
		}
		return createNode(name, ip)
	default:
		return list, fmt.Errorf("unknown command %q", verb)
	}
}

// probeTimeout is the ProbeTimeout of the nodes. It is shorter than the default
// of 500 ms, so that the tests take less time.
const probeTimeout = 150 * time.Millisecond

// createNode starts a node with shorter intervals than the defaults.
func createNode(name string, ip netip.Addr) (*memberlist.Memberlist, error) {
	conf := memberlist.DefaultLANConfig()
	conf.Name, conf.BindAddr, conf.BindPort = name, ip.String(), port
	conf.ProbeInterval, conf.ProbeTimeout = 2*probeTimeout, probeTimeout
	conf.GossipInterval, conf.PushPullInterval = 50*time.Millisecond, 2*time.Second
	conf.TCPTimeout, conf.GossipToTheDeadTime = 3*time.Second, 10*time.Second
	conf.LogOutput = io.Discard
	conf.Events = eventWriter{}
	return memberlist.Create(conf)
}

// eventWriter writes membership events to standard output.
type eventWriter struct{}

func (eventWriter) NotifyJoin(n *memberlist.Node)  { writeEvent("join", n) }
func (eventWriter) NotifyLeave(n *memberlist.Node) { writeEvent("leave", n) }
func (eventWriter) NotifyUpdate(n *memberlist.Node) {
	writeEvent("update", n)
}

func writeEvent(event string, n *memberlist.Node) {
	fmt.Printf("%s %s %s %q\n", event, n.Name, n.Addr, n.Meta)
}
