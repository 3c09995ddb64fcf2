package statesync_test

import (
	"testing"
	"time"

	. "github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/core/stream"
	. "github.com/memberlist/memberlist/internal/testutil/nodetest"
)

func TestEmptyStateNeedsNoBacklog(t *testing.T) {
	withRig(t, "it is full", func(t *testing.T, r *rig) {
		r.Streams.Backlog.Take(stream.MaxBacklog, true)
		r.peer.sends(r.peer.state("", 0))
		if err := r.Reconnect(r.peer.Peer); err != nil {
			t.Error(err)
		}
	})
	withRig(t, "it is full, and the other node joins", func(t *testing.T, r *rig) {
		r.Streams.Backlog.Take(stream.MaxBacklog, true)
		r.answer(r.peer.joinRequest("", 0))
		r.wantHolding("afterwards", holds)
	})
}

func TestAliveDelegateFiltersMembers(t *testing.T) {
	withRig(t, "it refuses one", func(t *testing.T, r *rig) {
		r.app.Set(func() {
			r.app.Alive = func(n *Node) error { return map[string]error{"q": errUnwanted}[n.Name] }
		})
		response := r.peer.state("", 0)
		response.Rows = append(response.Rows, r.newPeer("q").Row(1))
		r.peer.sends(response)
		if r.join(r.peer); Names(r.node) != "m p" {
			t.Errorf("the members are %q", Names(r.node))
		}
	}, aliveDelegate)
}

func TestHangingMergeDelegateAcceptsNobody(t *testing.T) {
	withRig(t, "another node joins", func(t *testing.T, r *rig) {
		r.app.Set(func() { r.app.Merge = func([]*Node) error { r.sleep(time.Hour); return nil } })
		if r.answer(r.peer.joinRequest("theirs", 0)) != nil || Names(r.node) != "m" {
			t.Errorf("the join is not refused, and the members are %q", Names(r.node))
		}
	}, mergeDelegate)
}
