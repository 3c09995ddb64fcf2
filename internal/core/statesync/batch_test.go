package statesync_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/core/statesync"
	"github.com/memberlist/memberlist/internal/core/swim"
	. "github.com/memberlist/memberlist/internal/testutil/nodetest"
)

// requestSizes returns the size of the latest state that each seed has got in a
// join.
func (s mergeScene) requestSizes() (sizes []int) {
	time.Sleep(time.Second) // a seed merges after its response
	for i := range s.seeds {
		joins, _, _ := s.mergers[fmt.Sprint("s", i)].merged()
		sizes = append(sizes, slices.Concat([]int{0}, joins)[len(joins)])
	}
	return sizes
}

func TestNewNodeSendsNoLargeStateBack(t *testing.T) {
	playMerges(t, 14, megabytes, 10*time.Millisecond, nil, func(s mergeScene) {
		own := RandomBytes(100)
		s.store.state.Store(&own)
		s.wantJoin(14, time.Second)
		if got := s.requestSizes(); !slices.Equal(got, slices.Repeat([]int{len(own)}, 14)) {
			s.t.Errorf("the seeds have got %d bytes, want only the node's own %d", got, len(own))
		}
	})
}

func TestNewNodePassesSmallStateOn(t *testing.T) {
	const size = 256 << 10
	playMerges(t, 14, size, 0, nil, func(s mergeScene) {
		s.wantJoin(14, time.Second)
		if got := s.requestSizes(); !slices.Contains(got, size) {
			s.t.Errorf("the seeds have got %d bytes, want %d for those after the tenth", got, size)
		}
	})
}

// The second join begins when the first one has ended, as after a slow lookup.
func TestNewNodePassesLargeStateOnAfterItsArrival(t *testing.T) {
	playMerges(t, 2, megabytes, 0, nil, func(s mergeScene) {
		batch := new(statesync.Batch)
		for _, seed := range s.seeds {
			if err := Syncer(s.node).Join(s.t.Context(), swim.Peer{Addr: Self(seed).Addr}, batch); err != nil {
				s.t.Error(err)
			}
		}
		if got := s.requestSizes()[1]; got != megabytes {
			s.t.Errorf("the second seed has got %d bytes, want the first one's %d", got, megabytes)
		}
	})
}

// The node writes while an earlier call still waits for a seed.
func TestEachJoinSendsCurrentState(t *testing.T) {
	playMerges(t, 2, megabytes, 0, nil, func(s mergeScene) {
		go s.node.Join([]string{s.addrs[0], s.hangingSeed("bad", megabytes/2)})
		time.Sleep(time.Second)
		written := RandomBytes(200)
		s.store.state.Store(&written)
		s.node.Join(s.addrs[1:])
		if got := s.requestSizes()[1]; got != len(written) {
			s.t.Errorf("the seed has got %d bytes, want the current %d", got, len(written))
		}
	})
}

// A member's join can fill a seed that has just restarted, so its state must be
// newer than the connection. The node's store gets the seeds' state in the join.
func TestMemberRepeatsNoRequest(t *testing.T) {
	playMerges(t, 14, megabytes, 0, nil, func(s mergeScene) {
		s.node.Join(s.addrs[:1])
		time.Sleep(time.Minute)
		earlier := RandomBytes(100)
		s.store.state.Store(&earlier)
		s.node.Join(s.addrs)
		if got := s.requestSizes(); !slices.Contains(got, megabytes) {
			s.t.Errorf("the seeds have got %d bytes, want the current %d for those after the tenth", got, megabytes)
		}
	})
}
