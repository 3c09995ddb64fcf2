package tcptransport

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"slices"
	"testing"

	"github.com/memberlist/memberlist"
)

// A node whose seed has another authority or transport is not the first one of
// its cluster, and reports why.
func TestRefusedNodeIsNotReady(t *testing.T) {
	secure, other := newAuthority(t).config(t, "a"), newAuthority(t).config(t, "b")
	trusting := newAuthority(t).config(t, "c")
	trusting.CAFile = secure.CAFile // it accepts the seed, but the seed does not accept it
	configs := map[string]*Config{
		"UDP": nil, "TCP": {BindAddr: "127.0.0.1", Slog: slog.New(slog.DiscardHandler)},
		"TLS": &secure, "other TLS": &other, "trusting TLS": &trusting,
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
	for _, tc := range []struct{ node, seed, problem string }{
		{"TLS", "other TLS", "certificate_invalid"},
		{"trusting TLS", "TLS", "certificate_refused"},
		{"TLS", "TCP", "wrong_transport"},
		{"TLS", "UDP", "wrong_transport"},
		{"TCP", "TLS", "join_refused"},
		{"TCP", "UDP", "join_refused"},
		{"UDP", "TCP", "join_refused"},
		{"UDP", "TLS", "join_refused"},
	} {
		t.Run(tc.node+" joins "+tc.seed, func(t *testing.T) {
			m, seed := create(t, tc.node), create(t, tc.seed)
			_, joinErr := m.Join([]string{seed.LocalNode().Address()})
			if err := m.WaitReady(done); !errors.Is(err, memberlist.ErrRefused) {
				t.Errorf("WaitReady: %v; Join: %v", err, joinErr)
			}
			if problems := m.Problems(); !slices.ContainsFunc(problems, func(p memberlist.Problem) bool { return p.Code == tc.problem }) {
				t.Errorf("the problems lack %s: %v", tc.problem, problems)
			}
		})
	}
}
