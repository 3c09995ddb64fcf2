package raftcluster

import (
	"net"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/memberlist/memberlist/internal/core/memnet"
)

// streamLayer is a raft.StreamLayer on an in-memory network.
type streamLayer struct {
	port   *memnet.Node
	addr   raft.ServerAddress
	dns    *sync.Map
	closed chan struct{}
}

func (l *streamLayer) Dial(to raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	addr, _ := l.dns.Load(to) // each server has stored its own
	return l.port.Dial(addr.(string), "", timeout)
}

func (l *streamLayer) Accept() (net.Conn, error) {
	select {
	case conn := <-l.port.Streams():
		return conn, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *streamLayer) Close() error {
	close(l.closed)
	return nil
}

func (l *streamLayer) Addr() net.Addr { return tcpAddr(l.addr) }

// tcpAddr is a net.Addr that can hold a DNS name.
type tcpAddr string

func (tcpAddr) Network() string  { return "tcp" }
func (a tcpAddr) String() string { return string(a) }
