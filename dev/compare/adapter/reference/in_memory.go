// Code generated from ../ours/in_memory.go; DO NOT EDIT.

package reference

import (
	"errors"
	"net"
	"time"

	"github.com/hashicorp/memberlist"
	"github.com/memberlist/memberlist/dev/compare/harness"
	"github.com/memberlist/memberlist/internal/core/emulation"
	"github.com/memberlist/memberlist/internal/core/memnet"
)

// NewInMemory starts a node on an in-memory network. attach attaches it to the
// network, at the address in s.
func NewInMemory(s harness.Settings, attach func(harness.Receive) *memnet.Node) (harness.Node, error) {
	t := &inMemoryTransport{ip: net.ParseIP(s.Bind).To4(), port: s.Port, packets: make(chan *memberlist.Packet, memnet.InboxSize)}
	t.node = attach(t.receive)
	if s.Pausable {
		t.Host = emulation.Pausable(t.node.AwaitResume)
	}
	t.pauseBlocks, t.streams = s.PauseBlocksTransport, t.node.Streams()
	if t.pauseBlocks {
		t.streams = t.node.StreamsAfterPause()
	}
	emulation.SetSeed(t, t.node.Seed())
	conf := configOf(s)
	conf.Transport = t
	if s.OverTCP != nil {
		conf.Transport = tcpTransport{t, emulation.SeedOf(t), s.OverTCP}
	}
	n := &node{name: s.Name}
	return n, n.start(s, conf)
}

// inMemoryTransport is a transport on an in-memory network.
type inMemoryTransport struct {
	emulation.Host
	ip      net.IP
	port    int
	node    *memnet.Node
	packets chan *memberlist.Packet
	streams <-chan net.Conn

	pauseBlocks bool
}

// beforeSend implements harness.Settings.PauseBlocksTransport.
func (t *inMemoryTransport) beforeSend() {
	if t.pauseBlocks {
		t.node.AwaitResume(nil) // Shutdown ends the pause
	}
}

func (t *inMemoryTransport) receive(b []byte, from net.Addr, at time.Time) bool {
	select {
	case t.packets <- &memberlist.Packet{Buf: b, From: from, Timestamp: at}:
		return true
	default:
		return false
	}
}

func (t *inMemoryTransport) FinalAdvertiseAddr(string, int) (net.IP, int, error) {
	return t.ip, t.port, nil
}

func (t *inMemoryTransport) WriteTo(b []byte, addr string) (time.Time, error) {
	t.beforeSend()
	sent, err := t.node.Write(b, addr, "")
	if errors.Is(err, memnet.ErrUnreachable) { // UDP does not report that
		return time.Now(), nil
	}
	return sent, err
}

func (t *inMemoryTransport) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	t.beforeSend()
	return t.node.Dial(addr, "", timeout)
}

func (t *inMemoryTransport) PacketCh() <-chan *memberlist.Packet { return t.packets }
func (t *inMemoryTransport) StreamCh() <-chan net.Conn           { return t.streams }

func (t *inMemoryTransport) Shutdown() error {
	t.node.Shutdown()
	t.node.CloseStreams()
	return nil
}

// tcpTransport implements harness.Settings.OverTCP. It hides the emulation.Host
// of the transport that it wraps, so the node takes it for a custom one.
type tcpTransport struct {
	memberlist.Transport
	emulation.Seed
	sender *harness.TCPSender
}

func (t tcpTransport) WriteTo(b []byte, addr string) (time.Time, error) {
	err := t.sender.Write(b, addr, t.Transport.WriteTo)
	return time.Now(), err
}

func (t tcpTransport) Shutdown() error {
	t.sender.Close()
	return t.Transport.Shutdown()
}
