package statesync_test

import (
	"net"
	"testing"
	"testing/synctest"
	"time"

	. "github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/core/wire"
)

// front returns an address that no member advertises. It answers with the given
// states in turn.
func (r *rig) front(states ...*wire.State) *peer {
	p := r.newPeer("")
	p.rotates(states...)
	return p
}

// rotates makes the peer answer with the given states in turn. For nil, it closes
// the stream, like a proxy whose backend is down. After a state, the node retries
// that once, because it may have used a feature that the other side lacks.
func (p *peer) rotates(states ...*wire.State) {
	p.does(func(conn net.Conn) {
		p.mu.Lock()
		state := states[(len(p.requests)-1)%len(states)]
		p.mu.Unlock()
		if state != nil {
			conn.Write(state.Append(nil))
		}
	})
}

// addMembers gives the node two members, and returns their table.
func (r *rig) addMembers(features wire.Features) *wire.State {
	q, table := r.newPeer("q"), r.peer.state("theirs", features)
	r.peer.Send(r.node, r.peer.Alive(1), q.Alive(1))
	table.Rows = append(table.Rows, q.Row(1))
	return table
}

// wantDiscovery calls Discover, and checks how many joins a peer has then had.
func (r *rig) wantDiscovery(seed, of *peer, want int) {
	r.t.Helper()
	if err := r.Discover(r.t.Context(), seed.Peer); err != nil {
		r.t.Fatal(err)
	}
	joins := 0
	for _, request := range of.got() {
		if request.Join {
			joins++
		}
	}
	if joins != want {
		r.t.Errorf("%d joins, want %d", joins, want)
	}
}

func TestDiscoverAtSecondAddress(t *testing.T) {
	withRig(t, "a member is not joined", func(t *testing.T, r *rig) {
		r.ready.say(holds)
		seed := r.front(r.addMembers(0))
		r.wantDiscovery(seed, seed, 0)
		r.wantCalls("", "LocalState", "MergeRemoteState", "NotifyMerge")
	}, mergeDelegate)
	withRig(t, "a member that has restarted is joined", func(t *testing.T, r *rig) {
		r.ready.say(holds)
		r.addMembers(0)
		seed := r.front(r.peer.state("", wire.FeatureNoState))
		r.wantDiscovery(seed, seed, 1)
	})
	withRig(t, "a lone node does not join itself", func(t *testing.T, r *rig) {
		r.ready.say(holds)
		if err := r.Discover(t.Context(), r.self()); err != nil {
			t.Error(err)
		}
		r.wantCalls("", "LocalState")
	})
	withRig(t, "a node without the state joins a holder", func(t *testing.T, r *rig) {
		seed := r.front(r.addMembers(0))
		r.wantDiscovery(seed, seed, 1)
	})
	withRig(t, "but no member that lacks it, too", func(t *testing.T, r *rig) {
		seed := r.front(r.addMembers(wire.FeatureNoState))
		r.wantDiscovery(seed, seed, 0)
	})
	withRig(t, "and nobody while a state waits to be merged", func(t *testing.T, r *rig) {
		r.app.Set(func() { r.app.Join = func(*Node) { r.sleep(time.Second) } })
		seed := r.front(r.addMembers(0))
		go r.Join(t.Context(), r.peer.Peer, nil)
		synctest.Wait()
		r.wantDiscovery(seed, seed, 0)
	})
}

func TestDiscoverThroughLoadBalancer(t *testing.T) {
	withRig(t, "only the preview reaches the other cluster", func(t *testing.T, r *rig) {
		other := r.newPeer("other")
		r.wantDiscovery(r.front(other.state("", 0), r.addMembers(0)), other, 1)
	})
	withRig(t, "the join reaches it, too", func(t *testing.T, r *rig) {
		other := r.newPeer("other")
		r.addMembers(0)
		r.wantDiscovery(r.front(other.state("", 0)), other, 0)
	})
	withRig(t, "its node is not admitted", func(t *testing.T, r *rig) {
		other, own := r.newPeer("other"), r.addMembers(0)
		r.app.Set(func() { r.app.Alive = func(*Node) error { return errUnwanted } })
		r.wantDiscovery(r.front(other.state("", 0), own), other, 0)
	}, aliveDelegate)
}

// wantFailedDiscovery calls Discover, which must fail without a request to a peer.
func (r *rig) wantFailedDiscovery(seed, spared *peer) {
	r.t.Helper()
	if err := r.Discover(r.t.Context(), seed.Peer); err == nil {
		r.t.Error("Discover has succeeded")
	}
	if n := len(spared.got()); n > 0 {
		r.t.Errorf("%d requests to %s, want none", n, spared.Peer.Name)
	}
}

func TestDiscoverFailsAfterPreview(t *testing.T) {
	withRig(t, "a backend is down, so the node of the preview is joined", func(t *testing.T, r *rig) {
		other := r.newPeer("other")
		r.addMembers(0)
		r.wantDiscovery(r.front(other.state("", 0), nil, nil), other, 1)
	})
	withRig(t, "that node is down, too", func(t *testing.T, r *rig) {
		other := r.newPeer("other")
		other.rotates(nil)
		r.addMembers(0)
		r.wantFailedDiscovery(r.front(other.state("", 0), nil, nil), r.peer)
	})
	withRig(t, "the Merge delegate has refused its cluster", func(t *testing.T, r *rig) {
		other := r.newPeer("other")
		r.addMembers(0)
		r.refuseMerges()
		r.wantFailedDiscovery(r.front(other.state("", 0), nil, nil), other)
	}, mergeDelegate)
	withRig(t, "the seed is a node of that cluster", func(t *testing.T, r *rig) {
		seed, other := r.newPeer("seed"), r.newPeer("other")
		table := seed.state("", 0)
		table.Rows = append(table.Rows, other.Row(1))
		seed.rotates(table, nil, nil)
		r.addMembers(0)
		r.wantFailedDiscovery(seed, other)
	})
	withRig(t, "a state that breaks off is not sent twice", func(t *testing.T, r *rig) {
		seed, other := r.newPeer(""), r.newPeer("other")
		seed.does(func(conn net.Conn) {
			seed.breaksOff()
			conn.Write(other.state("", 0).Append(nil))
		})
		r.addMembers(0)
		r.wantFailedDiscovery(seed, other)
	})
}
