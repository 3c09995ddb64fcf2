package main

import (
	"bytes"
	"context"
	"io"
	"log"
	"net"
	"os"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/memberlisttest"
)

// TestRun starts node a, and a minute later node b. Both must then be members
// of one cluster.
func TestRun(t *testing.T) {
	// Each function returns the seeds of the node self.
	for name, seeds := range map[string]func(n *memberlisttest.Network, self string) []string{
		"all have the same seeds": func(n *memberlisttest.Network, _ string) []string {
			return []string{n.Addr("a"), n.Addr("b")}
		},
		"the first has no seeds": func(n *memberlisttest.Network, self string) []string {
			if self == "a" {
				return nil
			}
			return []string{n.Addr("a")}
		},
	} {
		t.Run(name, func(t *testing.T) {
			var warnings bytes.Buffer // discover.Run logs one if several attempts find no other member
			log.SetOutput(&warnings)
			defer log.SetOutput(os.Stderr)
			synctest.Test(t, func(t *testing.T) {
				network := memberlisttest.NewNetwork(t, memberlisttest.WithSeed(1))
				ctx, cancel := context.WithCancel(t.Context())
				var running sync.WaitGroup
				for _, self := range []string{"a", "b"} {
					running.Go(func() {
						if err := run(ctx, quietConfig(network, self), seeds(network, self)); err != nil {
							t.Errorf("%s: %v", self, err)
						}
					})
					time.Sleep(time.Minute) // long enough for the warning of discover.Run
				}
				wantMembers(t, network, 3) // a, b and the node that wantMembers starts
				cancel()
				running.Wait()
			})
			if name == "the first has no seeds" && warnings.Len() > 0 {
				t.Errorf("a node without seeds, or whose seed runs, must not retry:\n%s", &warnings)
			}
		})
	}
}

// TestRunRetries starts node b, and a minute later node a. Node b must then
// join node a within a minute.
func TestRunRetries(t *testing.T) {
	log.SetOutput(io.Discard)
	defer log.SetOutput(os.Stderr)
	synctest.Test(t, func(t *testing.T) {
		network := memberlisttest.NewNetwork(t, memberlisttest.WithSeed(1))
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		start := func(self string, seeds ...string) {
			running.Go(func() {
				if err := run(ctx, quietConfig(network, self), seeds); err != nil {
					t.Errorf("%s: %v", self, err)
				}
			})
		}
		start("b", network.Addr("a"))
		time.Sleep(time.Minute)
		start("a")
		time.Sleep(time.Minute)
		wantMembers(t, network, 3) // a, b and the node that wantMembers starts
		cancel()
		running.Wait()
	})
}

// Another member's escape sequences are printed as text.
func Example_escapeSequences() {
	n := &memberlist.Node{Name: "\x1b[31mb", Addr: net.IPv4(10, 0, 0, 2), Port: 7946, Meta: []byte("\x1b[2J")}
	events{}.NotifyJoin(n)
	events{}.NotifyUpdate(n)
	n.State = memberlist.StateLeft
	events{}.NotifyLeave(n)
	// Output:
	// joined: "\x1b[31mb" 10.0.0.2:7946
	// updated: "\x1b[31mb" "\x1b[2J"
	// gone: "\x1b[31mb" left
}

// quietConfig returns a configuration without log output, and with the label of
// the example.
func quietConfig(network *memberlisttest.Network, name string) *memberlist.Config {
	conf := network.Config(name)
	conf.Logger, conf.LogOutput = nil, io.Discard
	conf.Label = "quickstart"
	return conf
}

// wantMembers starts another node, which joins node a. It checks how many
// members this node then knows, including itself.
func wantMembers(t *testing.T, network *memberlisttest.Network, want int) {
	t.Helper()
	observer, err := memberlist.Create(quietConfig(network, "observer"))
	if err != nil {
		t.Fatal(err)
	}
	defer observer.Shutdown()
	if _, err := observer.Join([]string{network.Addr("a")}); err != nil {
		t.Fatal(err)
	}
	if got := observer.NumMembers(); got != want {
		t.Errorf("the cluster has %d members, want %d: %v", got, want, observer.Members())
	}
}
