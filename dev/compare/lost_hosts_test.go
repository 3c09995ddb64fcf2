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
