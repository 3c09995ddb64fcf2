package harness

import (
	"bytes"
	"context"
	"net"
	"os"
	"time"
)

// TCPDesign is how a transport sends packets over TCP. A packet to a silent
// host occupies one of its writers until the timeout.
type TCPDesign struct {
	Name     string
	Writers  int           // 0: the caller writes, under one lock
	Queue    int           // number of packets that may wait for a writer
	Patience time.Duration // a packet is dropped if it is not taken within this time
	Timeout  time.Duration
}

// The designs of ckit, of Alertmanager with TLS, and of dskit.
var (
	OneQueue   = TCPDesign{Name: "one queue", Writers: 1, Queue: 1000, Patience: time.Millisecond, Timeout: 5 * time.Second}
	OneLock    = TCPDesign{Name: "one lock", Timeout: 10 * time.Second}
	FewWriters = TCPDesign{Name: "three writers", Writers: 3, Patience: 250 * time.Millisecond, Timeout: 2 * time.Second}
)

// TCPSender delays and drops the packets of a node as a TCPDesign does.
type TCPSender struct {
	design   TCPDesign
	isSilent func(addr string) bool
	lock     chan struct{} // a mutex would stop virtual time
	queue    chan tcpPacket
	closed   <-chan struct{}

	// Close ends the writers.
	Close func()
}

// A tcpPacket is a packet, and the function that puts it on the network.
type tcpPacket struct {
	data []byte
	to   string
	send func(b []byte, addr string) (time.Time, error)
}

// NewTCPSender starts the writers of a design. isSilent reports whether a
// connection attempt gets no answer now.
func NewTCPSender(d TCPDesign, isSilent func(addr string) bool) *TCPSender {
	ctx, cancel := context.WithCancel(context.Background())
	s := &TCPSender{
		design: d, isSilent: isSilent, lock: make(chan struct{}, 1), queue: make(chan tcpPacket, d.Queue),
		closed: ctx.Done(), Close: cancel,
	}
	for range d.Writers {
		go s.runWriter()
	}
	return s
}

// Write passes a packet to send when its turn has come, or drops it.
func (s *TCPSender) Write(b []byte, to string, send func([]byte, string) (time.Time, error)) error {
	p := tcpPacket{bytes.Clone(b), to, send}
	if s.design.Writers == 0 {
		s.lock <- struct{}{}
		defer func() { <-s.lock }()
		return s.deliver(p)
	}
	select {
	case s.queue <- p:
	case <-time.After(s.design.Patience):
	}
	return nil
}

func (s *TCPSender) runWriter() {
	for {
		select {
		case p := <-s.queue:
			_ = s.deliver(p) // Write has returned already
		case <-s.closed:
			return
		}
	}
}

// deliver sends a packet as soon as its host answers, or times out.
func (s *TCPSender) deliver(p tcpPacket) error {
	const retransmission = time.Second // of a SYN (RFC 6298, section 2.1)
	for begun := time.Now(); s.isSilent(p.to); {
		select {
		case <-time.After(retransmission):
		case <-s.closed:
			return net.ErrClosed
		}
		if time.Since(begun) >= s.design.Timeout {
			return &net.OpError{Op: "dial", Net: "tcp", Err: os.ErrDeadlineExceeded}
		}
	}
	_, err := p.send(p.data, p.to)
	return err
}
