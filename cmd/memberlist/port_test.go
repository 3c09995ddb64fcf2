package main

import (
	"net"
	"os"
	"strings"
	"syscall"
	"testing"
)

func TestDialHintOnAllSystems(t *testing.T) {
	for cause, want := range map[syscall.Errno]string{
		syscall.ECONNREFUSED: "Nothing listens",
		10061:                "Nothing listens", // WSAECONNREFUSED
		syscall.ENETUNREACH:  "no route",
		10051:                "no route", // WSAENETUNREACH
		syscall.EHOSTUNREACH: "No host answers",
		10065:                "No host answers", // WSAEHOSTUNREACH
	} {
		err := &net.OpError{Op: "dial", Err: os.NewSyscallError("connect", cause)}
		if got := dialHint(err); !strings.Contains(got, want) {
			t.Errorf("error %d: got %q, want %q", cause, got, want)
		}
	}
}
