package compare

// These tests show that raft-autopilot cures the Raft hazards in
// docs/migration.md, without DisableFastCrashDetection. Users start
// from this program, so each condition that it relies on has a comment.

import (
	"context"
	"strconv"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	autopilot "github.com/hashicorp/raft-autopilot"

	"github.com/memberlist/memberlist/dev/compare/harness"
	"github.com/memberlist/memberlist/dev/compare/raftcluster"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

// votersByAutopilot returns a program for a cluster of the given size.
func votersByAutopilot(size uint) raftcluster.Program {
	return func(ctx context.Context, s *raftcluster.Server) {
		// The metadata is the server's address for Raft. It must be a DNS name if
		// the IP address can change: only a leader can update an address, and
		// servers that have outdated addresses cannot elect one.
		s.CreateNode(harness.Ours, harness.Settings{Meta: []byte(raftcluster.Address(s.Name))})
		go integration{s, size}.run(ctx)
	}
}

// integration is an autopilot.ApplicationIntegration.
type integration struct {
	*raftcluster.Server
	size uint
}

// run runs raft-autopilot while the server leads, and tells it of each member.
func (app integration) run(ctx context.Context) {
	pilot := autopilot.New(app.Raft, app, autopilot.WithLogger(hclog.NewNullLogger()))
	for ; ctx.Err() == nil; time.Sleep(time.Second) {
		if app.Raft.State() != raft.Leader {
			pilot.Stop()
			continue
		}
		pilot.Start(ctx)
		// The leader must pass each live server to AddServer, because
		// raft-autopilot adds none by itself.
		for _, server := range app.KnownServers() {
			if server.NodeStatus == autopilot.NodeAlive {
				_ = pilot.AddServer(server) // the next round retries
			}
		}
	}
}

func (app integration) AutopilotConfig() *autopilot.Config {
	return &autopilot.Config{
		// Without CleanupDeadServers, replaced servers stay voters, until the
		// running ones have no quorum.
		CleanupDeadServers: true,
		// MinQuorum must be the intended number of servers, not their majority.
		// Otherwise a failed voter can be removed before it has a replacement.
		MinQuorum: app.size,

		LastContactThreshold: time.Second, MaxTrailingLogs: 250, ServerStabilizationTime: 10 * time.Second,
	}
}

func (integration) NotifyState(*autopilot.State) {}

func (app integration) RemoveFailedServer(server *autopilot.Server) {
	// This method must call Raft's RemoveServer, or the server stays a voter:
	// raft-autopilot does not remove a known server itself. It must not block.
	go app.Raft.RemoveServer(server.ID, 0, time.Second)
}

func (app integration) KnownServers() map[raft.ServerID]*autopilot.Server {
	known := map[raft.ServerID]*autopilot.Server{}
	add := func(id raft.ServerID, addr raft.ServerAddress, status autopilot.NodeStatus) {
		// NodeType must be set, or no failed voter is ever removed.
		known[id] = &autopilot.Server{ID: id, Address: addr, NodeStatus: status, NodeType: autopilot.NodeVoter}
	}
	// Raft's servers that are no members must be reported as failed, because
	// MinQuorum does not protect a voter that is omitted.
	for _, server := range app.Raft.GetConfiguration().Configuration().Servers {
		add(server.ID, server.Address, autopilot.NodeFailed)
	}
	// Each member must be reported as alive, or it gets no vote.
	for _, member := range app.Node.Members() {
		add(raft.ServerID(member.Name), raft.ServerAddress(member.Meta), autopilot.NodeAlive)
	}
	return known
}

func (app integration) FetchServerStats(_ context.Context, servers map[raft.ServerID]*autopilot.Server) map[raft.ServerID]*autopilot.ServerStats {
	all := map[raft.ServerID]*autopilot.ServerStats{}
	for id := range servers {
		// The figures must come from that server itself. Otherwise it can get a
		// vote without having the log.
		if stats, ok := parseStats(app.StatsOf(id)); ok {
			all[id] = stats
		}
	}
	return all
}

// parseStats fails for a server that does not run, or has never heard of a leader.
func parseStats(texts map[string]string) (*autopilot.ServerStats, bool) {
	contact, errContact := time.ParseDuration(texts["last_contact"])
	term, errTerm := strconv.ParseUint(texts["last_log_term"], 10, 64)
	index, errIndex := strconv.ParseUint(texts["last_log_index"], 10, 64)
	return &autopilot.ServerStats{LastContact: contact, LastTerm: term, LastIndex: index}, errContact == nil && errTerm == nil && errIndex == nil
}

func TestRaftVotersByAutopilot(t *testing.T) {
	runs := longtest.Runs(2, 10)
	deploy := func(names ...string) func(*raftcluster.Cluster) {
		return func(c *raftcluster.Cluster) {
			raftcluster.RollingDeploy(c, [3]string(names), (*raftcluster.Server).IsVoter)
		}
	}
	for name, situation := range map[string]func(*raftcluster.Cluster){
		"two leader crashes":   raftcluster.LeaderCrashesTwice,
		"overlapping restarts": raftcluster.RestartsOverlap,
		"a transfer and Leave": func(c *raftcluster.Cluster) { raftcluster.LeaderTransfersAndLeaves(c, 60*time.Millisecond, 0) },
		"a rolling restart":    deploy("a", "b", "c"),
		"new names":            deploy("d", "e", "f"),
	} {
		t.Run(name, func(t *testing.T) {
			if got := playRaft(t, runs, situation, votersByAutopilot(3)); got[allVote] != runs {
				t.Errorf("the voters are %v", got)
			}
			if got := playRaft(t, runs, situation, votersByAutopilot(3), raftcluster.WithNewHost); got[allVote] != runs {
				t.Errorf("at new addresses, the voters are %v", got)
			}
		})
	}
}

func TestRaftDeployMustWaitForAVoter(t *testing.T) {
	knowsLeader := func(s *raftcluster.Server) bool {
		_, id := s.Raft.LeaderWithID()
		return id != ""
	}
	deploy := func(c *raftcluster.Cluster) { raftcluster.RollingDeploy(c, [3]string{"d", "e", "f"}, knowsLeader) }
	if got := playRaft(t, 3, deploy, votersByAutopilot(3)); got[raftcluster.NoLeader] == 0 {
		t.Errorf("the voters are %v, but the guide says that knowing the leader is not enough", got)
	}
}

// Among three voters, raft-autopilot would keep the voter even without MinQuorum.
func TestRaftAutopilotKeepsAVoterWithoutReplacement(t *testing.T) {
	crashOneOfFive := func(c *raftcluster.Cluster) {
		c.Start("d")
		c.Start("e")
		time.Sleep(time.Minute)
		c.Crash("c")
		time.Sleep(time.Minute)
	}
	if got := playRaft(t, 1, crashOneOfFive, votersByAutopilot(5)); got["a b c d e"] != 1 {
		t.Errorf("the voters are %v, but MinQuorum should protect c", got)
	}
}

func TestRaftAutopilotGivesNoVoteWithoutTheLog(t *testing.T) {
	program := func(ctx context.Context, s *raftcluster.Server) {
		if s.Name == "d" {
			s.Raft.Shutdown() // d becomes a member, but never catches up
		}
		votersByAutopilot(4)(ctx, s)
	}
	grow := func(c *raftcluster.Cluster) {
		c.Start("d")
		time.Sleep(time.Minute)
	}
	if got := playRaft(t, 1, grow, program); got["a b c"] != 1 {
		t.Errorf("the voters are %v, but d lacks the log", got)
	}
}
