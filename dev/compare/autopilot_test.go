package compare

// These tests show that raft-autopilot cures the Raft hazards of "Earlier
// events" in docs/migration.md, without DisableFastCrashDetection.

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

// votersByAutopilot returns a program for a cluster of the given size. A member's
// metadata is its address for Raft.
func votersByAutopilot(size uint) raftcluster.Program {
	return func(ctx context.Context, s *raftcluster.Server) {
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
		for _, server := range app.KnownServers() {
			if server.NodeStatus == autopilot.NodeAlive {
				_ = pilot.AddServer(server) // the next round retries
			}
		}
	}
}

func (app integration) AutopilotConfig() *autopilot.Config {
	return &autopilot.Config{
		CleanupDeadServers: true, MinQuorum: app.size,
		LastContactThreshold: time.Second, MaxTrailingLogs: 250, ServerStabilizationTime: 10 * time.Second,
	}
}

func (integration) NotifyState(*autopilot.State) {}

func (app integration) RemoveFailedServer(server *autopilot.Server) {
	go app.Raft.RemoveServer(server.ID, 0, time.Second)
}

// KnownServers reports Raft's servers that are no members as failed, because
// MinQuorum does not protect an unknown server.
func (app integration) KnownServers() map[raft.ServerID]*autopilot.Server {
	known := map[raft.ServerID]*autopilot.Server{}
	add := func(id raft.ServerID, addr raft.ServerAddress, status autopilot.NodeStatus) {
		known[id] = &autopilot.Server{ID: id, Address: addr, NodeStatus: status, NodeType: autopilot.NodeVoter}
	}
	for _, server := range app.Raft.GetConfiguration().Configuration().Servers {
		add(server.ID, server.Address, autopilot.NodeFailed)
	}
	for _, member := range app.Node.Members() {
		add(raft.ServerID(member.Name), raft.ServerAddress(member.Meta), autopilot.NodeAlive)
	}
	return known
}

func (app integration) FetchServerStats(_ context.Context, servers map[raft.ServerID]*autopilot.Server) map[raft.ServerID]*autopilot.ServerStats {
	all := map[raft.ServerID]*autopilot.ServerStats{}
	for id := range servers {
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
	runs := longtest.Pick(2, 10)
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
