package statesync_test

import (
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist/internal/core/swim"
	"github.com/memberlist/memberlist/internal/core/wire"
	. "github.com/memberlist/memberlist/internal/testutil/nodetest"
)

func TestOnePushPullRunsPerPurpose(t *testing.T) {
	withRig(t, "the member hangs", func(t *testing.T, r *rig) {
		r.peer.does(func(net.Conn) { r.sleep(time.Hour) })
		for _, purpose := range []swim.Purpose{swim.Routine, swim.Routine, swim.AntiEntropy} {
			r.RunPushPull(swim.PushPull{Peer: r.peer.Peer, Purpose: purpose})
		}
		r.wantCalls("dial, dial", "dial")
	})
	withRig(t, "none runs after Shutdown", func(t *testing.T, r *rig) {
		r.node.Shutdown()
		if r.RunPushPull(swim.PushPull{Peer: r.peer.Peer}); r.InProgress(swim.Routine) {
			t.Error("a push/pull is in progress")
		}
	})
}

func TestLogOfRequestedPushPulls(t *testing.T) {
	const (
		failed       = "push/pull failed"
		otherCluster = "the address of a former member belongs to another cluster now: call Join to merge the clusters, or set a Label to separate them"
		notRejoined  = "a failed member answers again, but the push/pull with it failed"
		reconnected  = "reconnected to a failed member"
		stranger     = "no push/pull with an unknown node that has sent a ping"
	)
	for name, c := range map[string]struct {
		purpose swim.Purpose
		refusal wire.Refusal
		want    map[string]int // after two push/pulls
	}{
		"success":           {swim.Routine, "", nil},
		"failure":           {swim.Routine, "no", map[string]int{failed: 2}},
		"another cluster":   {swim.Routine, wire.OtherCluster, map[string]int{otherCluster: 1}},
		"reconnect":         {swim.Reconnect, "", map[string]int{reconnected: 2}},
		"refused reconnect": {swim.Reconnect, "no", map[string]int{notRejoined: 2}},
		"inquiry":           {swim.Inquiry, "", nil},
		"refused inquiry":   {swim.Inquiry, "no", map[string]int{stranger: 2}},
	} {
		withRig(t, name, func(t *testing.T, r *rig) {
			response := r.peer.state("", 0)
			Engine(r.node).View(func(m *swim.Machine) { response.Rows = append(response.Rows, m.OwnRow()) })
			if r.peer.sends(response); c.refusal != "" {
				r.peer.refuses(c.refusal)
			}
			for range 2 {
				r.RunPushPull(swim.PushPull{Peer: r.peer.Peer, Purpose: c.purpose})
				synctest.Wait()
			}
			for _, text := range []string{failed, otherCluster, notRejoined, reconnected, stranger} {
				if n := len(r.log.Matching(text)); n != c.want[text] {
					t.Errorf("%d records %q, want %d", n, text, c.want[text])
				}
			}
		})
	}
}
