package tcptransport

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"testing"

	"github.com/memberlist/memberlist"
)

// A node whose seed has another authority or transport is not the first one of
// its cluster.
func TestRefusedNodeIsNotReady(t *testing.T) {
	secure, other := newAuthority(t).config(t, "a"), newAuthority(t).config(t, "b")
	configs := map[string]*Config{
		"UDP": nil, "TCP": {BindAddr: "127.0.0.1", Slog: slog.New(slog.DiscardHandler)}, "TLS": &secure, "other TLS": &other,
	}
	create := func(t *testing.T, kind string) *memberlist.Memberlist {
		conf := memberlist.DefaultLANConfig()
		conf.Name, conf.BindAddr, conf.BindPort, conf.LogOutput = kind, "127.0.0.1", 0, io.Discard
		if c := configs[kind]; c != nil {
			conf.Transport, _ = listen(t, *c)
		}
		m, err := memberlist.Create(conf)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { m.Shutdown() })
		return m
	}
	done, cancel := context.WithCancel(t.Context())
	cancel()
	for _, pair := range [][2]string{{"TLS", "other TLS"}, {"TLS", "TCP"}, {"TLS", "UDP"}, {"TCP", "TLS"}, {"TCP", "UDP"}, {"UDP", "TCP"}, {"UDP", "TLS"}} {
		t.Run(pair[0]+" joins "+pair[1], func(t *testing.T) {
			m, seed := create(t, pair[0]), create(t, pair[1])
			_, joinErr := m.Join([]string{seed.LocalNode().Address()})
			if err := m.WaitReady(done); !errors.Is(err, memberlist.ErrRefused) {
				t.Errorf("WaitReady: %v; Join: %v", err, joinErr)
			}
		})
	}
}
