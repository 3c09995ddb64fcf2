package rafttest

import (
	"context"
	"encoding/json"
	"io"
	"log"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/memberlist/memberlist/dev/compare/adapter/ours"
	"github.com/memberlist/memberlist/dev/compare/harness"
	"github.com/memberlist/memberlist/dev/compare/raftcluster"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

func TestMain(m *testing.M) {
	log.SetOutput(io.Discard) // the recipe logs each failed change
	os.Exit(m.Run())
}

// recipe returns the page's program. A server reads size when it starts.
func recipe(size *int) raftcluster.Program {
	return func(ctx context.Context, s *raftcluster.Server) {
		encoded, _ := json.Marshal(meta{HTTPPort: 8080, RaftAddr: s.RaftAddr})
		s.CreateNode(harness.Ours, harness.Settings{Meta: encoded})
		if s.Raft != nil {
			go keepVoters(ctx, ours.List(s.Node), s.Raft, *size)
		}
	}
}

// cluster adds the steps that only these tests need.
type cluster struct {
	*raftcluster.Cluster
	size *int // of the servers that start from now on
}

// play begins with the voters a, b and c, and for a size of five also d and e.
// The leader is a.
func play(t *testing.T, seed uint64, size int, steps func(cluster), options ...raftcluster.Option) {
	raftcluster.Run(t, seed, recipe(&size), func(c *raftcluster.Cluster) {
		if size == 5 {
			c.Start("d")
			c.Start("e")
			wait(3)
			c.WantVoters("a b c d e")
		}
		steps(cluster{c, &size})
	}, options...)
}

// run plays a situation as a subtest. The long tests repeat it.
func run(t *testing.T, name string, size int, steps func(cluster), options ...raftcluster.Option) {
	t.Run(name, func(t *testing.T) {
		t.Parallel()
		longtest.ForEachSeed(t, longtest.Runs(1, 15), func(t *testing.T, seed uint64) {
			play(t, seed, size, steps, options...)
		})
	})
}

func wait(seconds float64) { time.Sleep(time.Duration(seconds * float64(time.Second))) }

// awaitAllVoters waits until the running servers are the voters, and each knows
// the leader and the current addresses.
func (c cluster) awaitAllVoters() {
	c.T.Helper()
	want := strings.Join(c.Running(), " ")
	isBehind := func(name string) bool { return c.lacksLeader(name) || c.hasOldAddress(name) }
	for range 24 {
		wait(5)
		if c.Voters() == want && !slices.ContainsFunc(c.Running(), isBehind) {
			return
		}
	}
	for _, name := range c.Running() {
		c.T.Logf("%s has %v", name, c.Server(name).Raft.GetConfiguration().Configuration().Servers)
	}
	c.T.Fatalf("the voters are %q, want %q, each in contact with the leader", c.Voters(), want)
}

func (c cluster) lacksLeader(name string) bool {
	_, id := c.Server(name).Raft.LeaderWithID()
	return id == ""
}

// hasOldAddress reports whether a server's Raft has a wrong address of a running voter.
func (c cluster) hasOldAddress(name string) bool {
	return slices.ContainsFunc(c.Server(name).Raft.GetConfiguration().Configuration().Servers, func(v raft.Server) bool {
		s := c.Server(string(v.ID))
		return s != nil && s.RaftAddr != string(v.Address)
	})
}

// wantVotersAfter waits for some seconds, and checks the voters.
func (c cluster) wantVotersAfter(seconds float64, want string) {
	c.T.Helper()
	wait(seconds)
	c.WantVoters(want)
}

// startAll starts several servers at once.
func (c cluster) startAll(names ...string) {
	for _, name := range names {
		c.Start(name)
	}
}
