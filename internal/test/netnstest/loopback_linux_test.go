package netnstest

import (
	"errors"
	"log/slog"
	"strings"
	"syscall"
	"testing"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/testutil/nodetest"
)

// A node on loopback learns that other hosts cannot reach it: from the error of
// Join, or from its log if the join succeeds.
func TestLoopbackIsNamed(t *testing.T) {
	if !InsideSite(t) {
		return
	}
	const cause = "listens on the loopback address 127.0.0.1"
	lan := NewLAN(t)
	remote, own := lan.Host(1), lan.Addr(254)
	remote.StartNode("-plain", "-name", "remote")
	for name, c := range map[string]struct {
		bind, advertise, seed string
		inError, inLog        bool
	}{
		"remote seed is down":   {"127.0.0.1", "", remote.Addr + ":1", true, false},
		"remote seed runs":      {"127.0.0.1", "", remote.Addr + ":7946", false, true},
		"seed on loopback":      {"127.0.0.1", "", "127.0.0.2:1", false, false},
		"seed on this host":     {"127.0.0.1", "", own + ":1", false, false},
		"node behind a proxy":   {"127.0.0.1", own, remote.Addr + ":1", false, false},
		"node on all addresses": {"0.0.0.0", "", remote.Addr + ":1", false, false},
	} {
		t.Run(name, func(t *testing.T) {
			conf, log := memberlist.DefaultLANConfig(), new(nodetest.SafeBuffer)
			conf.BindAddr, conf.BindPort, conf.AdvertiseAddr = c.bind, 0, c.advertise
			conf.Slog = slog.New(slog.NewTextHandler(log, nil))
			list, err := memberlist.Create(conf)
			if err != nil {
				t.Fatal(err)
			}
			_, err = list.Join([]string{c.seed})
			list.Shutdown() // completes the log
			if isDown := strings.HasSuffix(c.seed, ":1"); isDown != (err != nil) || isDown && !errors.Is(err, syscall.ECONNREFUSED) {
				t.Fatalf("Join returns %v", err)
			}
			if got := err != nil && strings.Contains(err.Error(), cause); got != c.inError {
				t.Errorf("Join returns %v", err)
			}
			if strings.Contains(log.String(), cause) != c.inLog {
				t.Errorf("the log is:\n%s", log)
			}
		})
	}
}
