package compare

import (
	"fmt"
	"testing"
	"time"

	"github.com/memberlist/memberlist/dev/compare/harness"
	"github.com/memberlist/memberlist/dev/compare/history"
)

// TestLostHostsOverTCP checks that the survivors keep each other, drop the lost
// members and accept new ones, while packets to silent hosts block the transport.
//
// The real transports agree with these models. In three runs each, with processes
// in network namespaces, this library had no false leave. The reference had 2 to 3
// with Alertmanager (1 of 3 hosts lost, two seconds after a kill), and 1 to 21
// with ckit (2 of 6). Grafana's fork had 0 to 6 with dskit (4 of 12). No command
// of this repository repeats those runs.
func TestLostHostsOverTCP(t *testing.T) {
	const detection = 90 * time.Second // a pass of slow probes, and two suspicions
	for _, transport := range []*history.Transport{
		{TCPDesign: harness.OneQueue, NoStreamPings: true, SlowProbes: true},
		{TCPDesign: harness.OneLock},
		{TCPDesign: harness.FewWriters, NoStreamPings: true, SlowProbes: true},
	} {
		for _, c := range []struct{ lost, of int }{{1, 2}, {1, 6}, {2, 6}} {
			t.Run(fmt.Sprintf("%s, %d of %d", transport.Name, c.lost, c.of), func(t *testing.T) {
				for pair, wrong := range lostHosts(transport, c.lost, c.of).Play(t, history.Options{}) {
					bothSurvive := max(pair.Observer.Host, pair.Subject.Host) <= history.Host(c.of-c.lost)
					if bothSurvive || wrong > detection {
						t.Errorf("%v is wrong about %v for %v", pair.Observer, pair.Subject, wrong)
					}
				}
			})
		}
	}
}

// lostHosts returns a history in which the last hosts of a cluster fail at once,
// and as many new ones start 30 s later.
func lostHosts(transport *history.Transport, lost, size int) *history.History {
	h := &history.History{Transport: transport}
	for i := range size + lost {
		p := &history.Process{
			Name: fmt.Sprint("n", i+1), Host: history.Host(i + 1), Contacts: []history.Host{1},
			Start: time.Duration(i)*time.Second + time.Millisecond, End: history.Never,
		}
		switch {
		case i >= size:
			p.Start = 90 * time.Second
		case i >= size-lost:
			p.End, p.Ending = time.Minute, history.HostFails
		}
		h.Processes = append(h.Processes, p)
	}
	return h
}
