//go:build !linux || !(amd64 || arm64) || race

package sockets

import (
	"io"
	"net"
)

// Stream returns the cheapest way to read and write a connection.
func Stream(conn net.Conn) io.ReadWriter { return conn }
