package statesync_test

import (
	"context"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	. "github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/core/readiness"
	"github.com/memberlist/memberlist/internal/core/statesync"
	"github.com/memberlist/memberlist/internal/core/swim"
	"github.com/memberlist/memberlist/internal/core/wire"
	. "github.com/memberlist/memberlist/internal/testutil/nodetest"
)

func (r *rig) setRole(role statesync.Role) { r.Role = func() statesync.Role { return role } }

// handOver plays a handover to the rig, and reports whether it has accepted it.
func (r *rig) handOver() bool { return r.answer(r.peer.state("last", wire.FeatureMembersOnly)) != nil }

func (r *rig) isHeir() bool {
	synctest.Wait()
	isHeir, end := r.BeginLeave()
	end()
	return isHeir
}

func TestOnlyStatefulNodeGivesAndTakesState(t *testing.T) {
	for name, role := range map[string]statesync.Role{"stateful": statesync.Stateful, "visitor": statesync.Visitor, "stateless": statesync.Stateless} {
		withRig(t, name, func(t *testing.T, r *rig) {
			r.setRole(role)
			r.ready.say(holds)
			answer, _ := newRig(r.env, "z").Ask(t.Context(), r.self())
			for what, does := range map[string]bool{
				"says that it has the state": answer.Holding == readiness.Holds,
				"says so in a join":          r.answer(r.peer.joinRequest("", wire.FeatureNoState)).Features&wire.FeatureNoState == 0,
				"answers a pull with it":     len(r.answer(&wire.State{Features: wire.FeaturePull}).User) > 0,
				"takes a handover":           r.handOver(),
			} {
				if does != (role == statesync.Stateful) {
					t.Errorf("it %s: %v", what, does)
				}
			}
		})
	}
}

func TestStatelessNodeHandsNothingOver(t *testing.T) {
	withRig(t, "LocalState returns something", func(t *testing.T, r *rig) {
		r.join(r.peer)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := r.HandOver(ctx); err == nil || !strings.Contains(err.Error(), "Stateless") {
			t.Errorf("HandOver returns %v", err)
		}
	}, func(c *Config) { c.Stateless = true })
}

func TestWhatReleasesHeir(t *testing.T) {
	for name, c := range map[string]struct {
		user        string
		features    wire.Features
		membersOnly bool
		releases    bool
	}{
		"a member with the state":        {"theirs", 0, false, true},
		"one that says that it has none": {"{}", wire.FeatureNoState, false, false},
		"one that shows none":            {"", 0, false, false},
		"one that was not sent ours":     {"theirs", 0, true, false},
	} {
		withRig(t, name, func(t *testing.T, r *rig) {
			r.handOver()
			r.peer.sends(r.peer.state(c.user, c.features))
			r.RunPushPull(swim.PushPull{Peer: r.peer.Peer, MembersOnly: c.membersOnly})
			if r.isHeir() == c.releases {
				t.Errorf("want the heir released: %v", c.releases)
			}
		})
	}
	withRig(t, "a push/pull from before the handover", func(t *testing.T, r *rig) {
		r.handOver()
		response := r.peer.state("theirs", 0).Append(nil)
		r.peer.does(func(conn net.Conn) { time.Sleep(time.Second); conn.Write(response) })
		r.RunPushPull(swim.PushPull{Peer: r.peer.Peer})
		synctest.Wait()
		r.handOver()
		if time.Sleep(2 * time.Second); !r.isHeir() {
			t.Error("the heir is released")
		}
	})
	withRig(t, "a larger cluster needs more push/pulls", func(t *testing.T, r *rig) {
		table := r.peer.state("theirs", 0)
		for _, name := range []string{"q", "s", "t"} {
			table.Rows = append(table.Rows, r.newPeer(name).Row(1))
		}
		r.peer.sends(table)
		r.join(r.peer)
		r.handOver()
		for _, want := range []bool{true, false} {
			if r.RunPushPull(swim.PushPull{Peer: r.peer.Peer}); r.isHeir() != want {
				t.Errorf("want an heir: %v", want)
			}
		}
	})
}

func TestWarningNamesStateless(t *testing.T) {
	nothing := func(bool) []byte { return nil }
	calls := 0
	for name, c := range map[string]struct {
		state    func(join bool) []byte
		theirs   string
		role     statesync.Role
		warnings int
	}{
		"it returns no state":   {nothing, "theirs", statesync.Stateful, 1},
		"it is declared":        {nothing, "theirs", statesync.Stateless, 0},
		"it is a visitor":       {nothing, "theirs", statesync.Visitor, 0},
		"nobody has a state":    {nothing, "", statesync.Stateful, 0},
		"only joins carry it":   {func(join bool) []byte { return map[bool][]byte{true: []byte("ours")}[join] }, "theirs", statesync.Stateful, 0},
		"its state has expired": {func(bool) []byte { calls++; return map[int][]byte{2: []byte("ours")}[calls] }, "theirs", statesync.Stateful, 0},
	} {
		withRig(t, name, func(t *testing.T, r *rig) {
			r.setRole(c.role)
			r.app.Set(func() { r.app.State = c.state })
			for _, join := range []bool{true, true, false, true, true} {
				request := r.peer.state(c.theirs, 0)
				request.Join = join
				r.answer(request)
				synctest.Wait()
			}
			got := r.log.Matching("this node has merged a state, but Delegate.LocalState returns none for a join: a new member may be ready and empty")
			if len(got) != c.warnings || len(got) > 0 && !strings.Contains(Attr(got[0], "fix"), "Config.Stateless") {
				t.Errorf("the warnings are %v, want %d", got, c.warnings)
			}
		})
	}
}
