//go:build !linux

package sockets

import (
	"math"
	"net"
	"net/netip"
	"syscall"
)

// receiveBufferSetting is the setting that limits SO_RCVBUF on macOS and
// FreeBSD (getsockopt(2)). Windows has no limit.
const receiveBufferSetting = "kern.ipc.maxsockbuf"

// actualReceiveBuffer returns no limit: other systems than Linux return an
// error for a size that is too large.
func actualReceiveBuffer(*net.UDPConn) int { return math.MaxInt }

// newSendBuffer returns a sendBuffer that refuses nothing. Other systems than
// Linux keep only a few packets for a host without a link-layer address: FreeBSD
// keeps 16 (maxhold in arp(4)).
func newSendBuffer(*net.UDPConn) *sendBuffer { return new(sendBuffer) }

func bytesToSend(syscall.RawConn) int { return 0 }

func unresolvedNeighbors() map[neighbor]bool { return nil }

func nextHop(_, to netip.Addr) neighbor { return neighbor{addr: to} }
