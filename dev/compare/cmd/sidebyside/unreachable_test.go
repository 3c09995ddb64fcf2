package main

import (
	"errors"
	"net"
	"syscall"
	"testing"
	"time"

	"github.com/memberlist/memberlist/dev/compare/harness"
)

// TestUnreachableHost checks that connections to a killed process are refused,
// and that connections to an unreachable host time out.
func TestUnreachableHost(t *testing.T) {
	nodes, shutdown, err := startNodes(harness.Ours, 2, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer shutdown()
	killed, unreachable := nodes[0], nodes[1]
	if err := killed.Shutdown(); err != nil {
		t.Fatal(err)
	}
	var host unreachableHost
	defer host.release()
	if err := host.replace(unreachable); err != nil {
		t.Fatal(err)
	}
	if err := dial(killed); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("dial to a killed process: %v, want connection refused", err)
	}
	if err := dial(unreachable); !timedOut(err) {
		t.Errorf("dial to a silent host: %v, want a timeout", err)
	}
}

func dial(n harness.Node) error {
	conn, err := net.DialTimeout("tcp", n.Addr(), 200*time.Millisecond)
	if err != nil {
		return err
	}
	return conn.Close()
}
