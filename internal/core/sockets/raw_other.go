//go:build !linux || !(amd64 || arm64)

package sockets

import "net"

// newPacketConn returns the cheapest way to use a socket.
func newPacketConn(conn *net.UDPConn) packetConn { return conn }
