// Package errno recognizes the errors of sockets on all systems. On Windows,
// constants such as syscall.ECONNREFUSED exist, but sockets return other
// numbers, so errors.Is never finds these constants.
package errno

import (
	"errors"
	"syscall"
)

// onWindows has the numbers of "Windows Sockets Error Codes". No other system
// uses them, so they apply everywhere, and are tested everywhere.
var onWindows = map[syscall.Errno]syscall.Errno{
	syscall.EINVAL:        10022, // WSAEINVAL
	syscall.EMSGSIZE:      10040, // WSAEMSGSIZE
	syscall.EADDRINUSE:    10048, // WSAEADDRINUSE
	syscall.EADDRNOTAVAIL: 10049, // WSAEADDRNOTAVAIL
	syscall.ENETUNREACH:   10051, // WSAENETUNREACH
	syscall.EPIPE:         10053, // WSAECONNABORTED: a write after the other side has closed
	syscall.ECONNRESET:    10054, // WSAECONNRESET
	syscall.ECONNREFUSED:  10061, // WSAECONNREFUSED
	syscall.EHOSTUNREACH:  10065, // WSAEHOSTUNREACH
}

// Is reports whether err wraps one of the targets, or the error that Windows
// returns in its place.
func Is(err error, targets ...syscall.Errno) bool {
	for _, target := range targets {
		other, differs := onWindows[target]
		if errors.Is(err, target) || differs && errors.Is(err, other) {
			return true
		}
	}
	return false
}
