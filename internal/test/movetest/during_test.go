package movetest

// These tests move a member during a call of another one. That member sees a leave,
// and a join about half a second later.

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist/cluster"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

var nextKey = bytes.Repeat([]byte{2}, 32)

// atEachMoment runs f for several times from a move until a call. The move is within
// the call if that time is negative.
func atEachMoment(t *testing.T, f func(s *site, moveAndWait func(...*process))) {
	for _, ms := range []time.Duration{-5, -3, -1, 0, 10, 200, 390, 450} {
		delay := ms * time.Millisecond
		t.Run(delay.String(), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				t.Cleanup(func() { time.Sleep(settleTime) }) // for dials of the lost address
				s := newSite(t)
				f(s, func(movers ...*process) {
					time.Sleep(5 * time.Second)
					for _, p := range movers {
						time.AfterFunc(-delay, func() { s.move(p) })
					}
					time.Sleep(delay)
				})
			})
		})
	}
}

// rotate replaces the key. It retries once, because a call to a member that moves
// may fail.
func (s *site) rotate(p *process) {
	s.Helper()
	_, err := p.RotateKey(s.within(time.Minute), nextKey)
	if errors.Is(err, cluster.ErrMemberGone) {
		time.Sleep(time.Second)
		_, err = p.RotateKey(s.within(time.Minute), nextKey)
	}
	s.must(err)
}

// wantOnlyNextKey checks that each process is a member, and has only nextKey.
func (s *site) wantOnlyNextKey() {
	s.Helper()
	time.Sleep(5 * time.Second)
	results, err := s.all[0].ChangeKeys(s.within(time.Minute), cluster.ListKeys, nil)
	if err != nil || len(results) != len(s.all) {
		s.Fatalf("%d of %d members list their keys: %v", len(results), len(s.all), err)
	}
	for _, r := range results {
		if len(r.Keys) != 1 || !bytes.Equal(r.Keys[0], nextKey) {
			s.Errorf("%s has the keys %x", r.Member, r.Keys)
		}
	}
}

func TestRotateKeyReachesMemberThatMoves(t *testing.T) {
	longtest.Require(t)
	for _, mover := range []string{"c", "visitor"} {
		t.Run(mover, func(t *testing.T) {
			atEachMoment(t, func(s *site, moveAndWait func(...*process)) {
				a, _ := s.start("a", nil), s.start("b", nil)
				moveAndWait(s.start(mover, nil))
				s.rotate(a)
				s.wantOnlyNextKey()
			})
		})
	}
}

// The command memberlist joins, and rotates the key at once. It has not seen the leave.
func TestNewVisitorRotatesKeyOfMemberThatMoves(t *testing.T) {
	atEachMoment(t, func(s *site, moveAndWait func(...*process)) {
		s.start("a", nil)
		moveAndWait(s.start("b", nil))
		s.rotate(s.start("visitor", nil))
		s.wantOnlyNextKey()
	})
}

// The only other replica seems to have left, but this member is not the last one.
func TestWriteOutlivesMoveOfOnlyReplica(t *testing.T) {
	longtest.Require(t)
	for call, confirm := range map[string]func(*site, *process) error{
		"Sync":  func(s *site, p *process) error { defer s.net.Crash(p.name); return p.Sync(s.within(time.Minute)) },
		"Close": func(_ *site, p *process) error { return p.Close() },
	} {
		for _, name := range []string{"values", "late"} {
			t.Run(fmt.Sprint(call, "/", name), func(t *testing.T) {
				atEachMoment(t, func(s *site, moveAndWait func(...*process)) {
					a, b := s.start("a", nil), s.start("b", nil)
					values := cluster.OpenMap[string](b.Node, name)
					_, err := values.Wait(s.within(time.Minute))
					s.must(err)
					moveAndWait(a)
					s.must(values.Put("key", "value"))
					s.must(confirm(s, b))
					time.Sleep(settleTime)
					if _, ok := cluster.OpenMap[string](a.Node, name).Get("key"); !ok {
						s.Error("the write is lost")
					}
				})
			})
		}
	}
}

// A synced write is on two members, and both seem to have left.
func TestLateMapIsLoadedFromReplicasThatMove(t *testing.T) {
	atEachMoment(t, func(s *site, moveAndWait func(...*process)) {
		open := func(p *process) { cluster.OpenMap[string](p.Node, "late") }
		a, b, c := s.start("a", nil), s.start("b", open), s.start("c", open)
		s.must(cluster.OpenMap[string](c.Node, "late").Put("key", "value"))
		s.must(c.Sync(s.within(time.Minute)))
		moveAndWait(b, c)
		begun := time.Now()
		if _, ok, err := cluster.OpenMap[string](a.Node, "late").Lookup("key"); !ok || err != nil {
			s.Errorf("after %v, the key is found: %v, and the error is %v", time.Since(begun), ok, err)
		}
	})
}

// Each leave without Close looks like a move, but the later members have answered before.
func TestLateMapWaitsForOneOfSeveralLeaves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		a := s.start("a", nil)
		for _, name := range []string{"b", "c", "d"} {
			s.start(name, nil)
		}
		time.Sleep(5 * time.Second)
		for i, p := range s.members[1:] {
			time.AfterFunc(time.Duration(2*i)*time.Second, func() { _ = p.Memberlist().Leave(time.Second) })
		}
		time.Sleep(500 * time.Millisecond)
		begun := time.Now()
		if err := cluster.OpenMap[string](a.Node, "late").Put("key", "value"); err != nil || time.Since(begun) > 3*time.Second {
			t.Errorf("Put returns %v after %v", err, time.Since(begun))
		}
		time.Sleep(settleTime)
	})
}

// The others must not take the shards of a member that moves. After a leave without
// Close, which looks the same, they take them a few seconds later.
func TestShardsRunOnceDuringMove(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		for _, name := range voters {
			s.runShards(s.start(name, nil))
		}
		time.Sleep(settleTime)
		wantOnce := func(when string) {
			for i := range shardCount {
				if runs := s.plainRuns[i].Load(); runs != 1 {
					t.Fatalf("%s, shard %d runs %d times", when, i, runs)
				}
			}
		}
		c := s.members[2]
		s.move(c)
		for range 50 {
			time.Sleep(100 * time.Millisecond)
			wantOnce("in the move")
		}
		s.must(errors.Join(c.Memberlist().Leave(time.Second), c.Close()))
		time.Sleep(4 * time.Second)
		wantOnce("after the leave")
		time.Sleep(settleTime)
	})
}

// The next owner keeps its claim to a shard while it moves, but receives nothing.
func TestStateFollowsShardToMemberThatMoves(t *testing.T) {
	atEachMoment(t, func(s *site, moveAndWait func(...*process)) {
		var starts, stale atomic.Int32
		for _, name := range []string{"a", "b"} {
			p := s.start(name, nil)
			go cluster.OpenShards(p.Node, "jobs", 2, cluster.WithSplitBrain()).Run(s.Context(), func(ctx context.Context, shard cluster.Shard) {
				key := fmt.Sprint(shard.Index)
				if _, ok := p.values.Get(key); starts.Add(1) > 2 && !ok {
					stale.Add(1)
				}
				<-ctx.Done()
				_ = p.values.Put(key, strings.Repeat("x", 100_000)) // too large for gossip
			})
		}
		time.Sleep(5 * time.Second)
		moveAndWait(s.members[0])
		s.must(s.members[1].Drain(s.within(time.Minute)))
		if starts.Load() != 3 || stale.Load() > 0 {
			s.Errorf("%d of %d starts lack the state, want 0 of 3", stale.Load(), starts.Load())
		}
	})
}
