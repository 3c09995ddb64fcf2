package compare

// These tests show the Raft hazards in docs/migration.md, and the fixes for a
// program that keeps changing its voters on events.

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/memberlist/memberlist/dev/compare/harness"
	"github.com/memberlist/memberlist/dev/compare/raftcluster"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

// A build is the library that a server runs.
type build struct {
	library     harness.Kind
	noFastCrash bool // Config.DisableFastCrashDetection
}

var (
	withReference  = build{library: harness.Reference}
	withSetting    = build{library: harness.Ours, noFastCrash: true}
	withoutSetting = build{library: harness.Ours}
)

// votersByEvents returns a program whose leader adds a voter for each join, and
// removes one for each leave. It never compares the voters with the members.
// The servers a, b, c and so on take turns with the builds.
func votersByEvents(builds ...build) raftcluster.Program {
	return func(ctx context.Context, s *raftcluster.Server) {
		changes := make(chan func() raft.IndexFuture, 64) // more than a test has events
		add := func(name string) {
			changes <- func() raft.IndexFuture { return s.Raft.AddVoter(raft.ServerID(name), raftcluster.Address(name), 0, 0) }
		}
		remove := func(name string) {
			changes <- func() raft.IndexFuture { return s.Raft.RemoveServer(raft.ServerID(name), 0, 0) }
		}
		b := builds[int(s.Name[0]-'a')%len(builds)]
		s.CreateNode(b.library, harness.Settings{
			Hook: &harness.Hook{Arrived: add, Departed: remove}, DisableFastCrashDetection: b.noFastCrash,
		})
		go func() {
			for {
				select {
				case change := <-changes:
					_ = change().Error() // a follower gets ErrNotLeader, and drops the event
				case <-ctx.Done():
					return
				}
			}
		}()
	}
}

// outcomes counts the runs by the voters at their end.
type outcomes map[string]int

// allVote is the outcome in which the running servers are the voters.
const allVote = "all"

// playRaft plays a situation several times. Raft's timeouts are random whatever
// the seed, so the tests judge sums.
func playRaft(t *testing.T, runs int, situation func(*raftcluster.Cluster), program raftcluster.Program, options ...raftcluster.Option) outcomes {
	t.Helper()
	skipWithRaceDetector(t)
	counts, random := outcomes{}, longtest.Rand(t)
	for range runs {
		raftcluster.Run(t, random.Uint64(), program, func(c *raftcluster.Cluster) {
			situation(c)
			voters := c.Voters()
			if voters == strings.Join(c.Running(), " ") {
				voters = allVote
			}
			counts[voters]++
		}, options...)
	}
	t.Log(counts)
	return counts
}

func TestRaftVotersByEvents(t *testing.T) {
	runs := longtest.Runs(4, 20)
	chance := 1 + runs/10 // an election with split votes can outlast a suspicion
	for name, hazard := range map[string]struct {
		play func(*raftcluster.Cluster)
		loss string
	}{
		"two leader crashes cost the quorum":  {raftcluster.LeaderCrashesTwice, raftcluster.NoLeader},
		"a restarted follower loses its vote": {raftcluster.RestartsOverlap, "a b"},
	} {
		t.Run(name, func(t *testing.T) {
			reference := playRaft(t, runs, hazard.play, votersByEvents(withReference))
			if reference[allVote] < runs-chance {
				t.Errorf("with the reference, the voters are %v: the program is wrong with any library", reference)
			}
			for _, builds := range [][]build{{withSetting}, {withSetting, withReference}, {withReference, withSetting}} {
				if got := playRaft(t, runs, hazard.play, votersByEvents(builds...)); got[allVote] < reference[allVote]-chance {
					t.Errorf("with %+v, the voters are %v, and with the reference %v", builds, got, reference)
				}
			}
			if got := playRaft(t, runs, hazard.play, votersByEvents(withoutSetting)); got[hazard.loss] < runs-chance {
				t.Errorf("without the setting, the voters are %v, but the guide describes %q", got, hazard.loss)
			}
		})
	}
}

// One member without the setting shortens the suspicion for all. Its events
// still come after a usual election, but before many slow ones.
func TestRaftNeedsTheSettingOnEachMember(t *testing.T) {
	longtest.Require(t)
	const runs, margin = 40, 13
	kept := func(builds ...build) int {
		return playRaft(t, runs, raftcluster.LeaderCrashesTwice, votersByEvents(builds...), raftcluster.WithSlowElections)[allVote]
	}
	reference := kept(withReference)
	if got := kept(withSetting); got < reference-margin {
		t.Errorf("with the setting, %d of %d runs keep their voters, and with the reference %d", got, runs, reference)
	}
	if got := kept(withSetting, withSetting, withoutSetting, withSetting, withSetting); got > reference-margin {
		t.Errorf("if c lacks the setting, %d of %d runs keep their voters, and with the reference %d: the guide describes a loss", got, runs, reference)
	}
}

// This library announces a Leave immediately, with or without the setting. The
// reference waits up to 200 ms for its next gossip round, so it loses less often.
func TestRaftLeaderStaysAVoterAfterTransferAndLeave(t *testing.T) {
	const loss = "a b c d"
	transfer := func(delay time.Duration) func(*raftcluster.Cluster) {
		return func(c *raftcluster.Cluster) { raftcluster.LeaderTransfersAndLeaves(c, delay, 0) }
	}
	for _, b := range []build{withSetting, withoutSetting} {
		if got := playRaft(t, 3, transfer(5*time.Millisecond), votersByEvents(b)); got[loss] == 0 {
			t.Errorf("with %+v, the voters are %v, but the guide says that a can stay a voter", b, got)
		}
	}
	t.Run("the reference", func(t *testing.T) {
		longtest.Require(t)
		if got := playRaft(t, 40, transfer(60*time.Millisecond), votersByEvents(withReference)); got[loss] == 0 {
			t.Errorf("the voters are %v, but the guide says that a can stay a voter", got)
		}
	})
}

func TestRaftLeaderIsRemovedIfItWaitsBeforeLeave(t *testing.T) {
	runs := longtest.Runs(2, 10)
	for _, delay := range []time.Duration{5 * time.Millisecond, 60 * time.Millisecond} {
		transfer := func(c *raftcluster.Cluster) { raftcluster.LeaderTransfersAndLeaves(c, delay, time.Second) }
		for _, b := range []build{withSetting, withoutSetting} {
			if got := playRaft(t, runs, transfer, votersByEvents(b)); got[allVote] != runs {
				t.Errorf("with %+v and a delay of %v, the voters are %v, but the guide says that a pause of a second helps", b, delay, got)
			}
		}
	}
}
