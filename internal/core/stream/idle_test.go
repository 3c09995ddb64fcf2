package stream

import (
	"net/netip"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist/internal/core/swim"
	"github.com/memberlist/memberlist/internal/core/wire"
	"github.com/memberlist/memberlist/internal/util/task"
)

// peerNumber returns a peer whose address depends on n. Its name is always "a".
func peerNumber(n int) swim.Peer {
	return swim.Peer{Name: "a", Addr: netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 0, byte(n >> 8), byte(n)}), 7946)}
}

func TestIdleConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var idle idleConns
		var open atomic.Int64 // number of connections that are not closed
		s := &Server{Tasks: task.NewGroup()}
		// put opens a connection to peer n, which is idle from now on.
		put := func(n int) *dialed {
			open.Add(1)
			c := &dialed{server: s, quota: &s.DialedBytes, closeConn: func() { open.Add(-1) }}
			idle.put(peerNumber(n), c)
			synctest.Wait()
			return c
		}

		// One connection too many to the same node: the oldest must be closed.
		oldest := put(0)
		for range maxIdlePerPeer {
			put(0)
		}
		if open.Load() != maxIdlePerPeer || idle.take(peerNumber(0)) == oldest {
			t.Errorf("%d connections to one node are open, want %d without the oldest", open.Load(), maxIdlePerPeer)
		}

		// With maxIdle connections to other nodes there are too many in total:
		// all idle ones to peer 0 must be closed. The connection that take has
		// returned above stays open, because it is not idle.
		time.Sleep(IdleTimeout / 2)
		for n := range maxIdle {
			put(n + 1)
		}
		if want := int64(maxIdle + 1); open.Load() != want || idle.take(peerNumber(0)) != nil {
			t.Errorf("%d connections are open, want %d, without the oldest", open.Load(), want)
		}

		synctest.Sleep(IdleTimeout - time.Nanosecond)
		if open.Load() != maxIdle+1 {
			t.Errorf("%d connections are open before IdleTimeout", open.Load())
		}
		synctest.Sleep(time.Nanosecond)
		if open.Load() != 1 {
			t.Errorf("%d connections are open after IdleTimeout", open.Load())
		}

		put(1)
		idle.close()
		put(2) // is closed at once
		if open.Load() != 1 {
			t.Errorf("%d connections are open after close", open.Load())
		}
	})
}

// In each case of this test, the features of peer 1 are stored. The function of
// the case then returns the arguments of a call of get that must not find them.
func TestFeaturesAreForgotten(t *testing.T) {
	var f features
	now := time.Now()
	renamed := peerNumber(1)
	renamed.Name = "b"
	for name, query := range map[string]func() (swim.Peer, time.Time){
		"another name":    func() (swim.Peer, time.Time) { return renamed, now },
		"another address": func() (swim.Peer, time.Time) { return peerNumber(2), now },
		"later":           func() (swim.Peer, time.Time) { return peerNumber(1), now.Add(featuresKept + 1) },
		"forgotten": func() (swim.Peer, time.Time) {
			f.forget(swim.Peer{Addr: peerNumber(1).Addr})
			return peerNumber(1), now
		},
	} {
		f.set(peerNumber(1), wire.FeatureAck, now)
		if entry, known := f.get(peerNumber(1), now); entry.features != wire.FeatureAck || !known {
			t.Errorf("%s: %b, %v before", name, entry.features, known)
		}
		if entry, known := f.get(query()); entry.features != 0 || known {
			t.Errorf("%s: %b, %v", name, entry.features, known)
		}
	}

	// Too many nodes: only maxFeatures entries may be stored.
	for n := range maxFeatures + 100 {
		f.set(peerNumber(n), 0, now)
	}
	if len(f.known) != maxFeatures {
		t.Errorf("%d are remembered", len(f.known))
	}
}

// Each connection in this test sends the messages id and id+1. The second one
// is sent twice, and must be recognized.
func TestAcceptedMessagesAreBounded(t *testing.T) {
	const latestID = 3 * maxEnded
	var a duplicates
	for id := uint64(1); id < latestID; id += 2 {
		if !a.add(id, 0) || !a.add(id+1, id) || a.add(id+1, 0) {
			t.Fatalf("message %d", id)
		}
		a.end(id + 1)
	}
	if len(a.ids) != maxEnded || a.add(latestID, 0) {
		t.Errorf("%d messages are remembered, want the last %d", len(a.ids), maxEnded)
	}
}
