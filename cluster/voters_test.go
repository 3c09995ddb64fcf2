package cluster

// This file has the cluster for the tests of shards with a quorum.

import (
	"context"
	"errors"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/testutil/disktest"
	"github.com/memberlist/memberlist/internal/testutil/testbed"
	"github.com/memberlist/memberlist/memberlisttest"
)

const counterLease = time.Second

var (
	threeVoters = []string{"a", "b", "c"}
	addQuery    = ShardQuery[int, int]{Name: "add"}
)

// counterCluster runs the manual's counter in one shard, with a latency of 1 ms.
type counterCluster struct {
	t       *testing.T
	net     *testbed.Bed
	members map[string]*counter
}

// counter is a member of a counterCluster. The first fields are its settings.
type counter struct {
	name   string
	voters []string
	files  *disktest.FS // nil: it has no data directory
	ahead  time.Duration
	work   func(context.Context, Shard) // the callback

	hasNoMap bool
	maxBytes int

	*Node
	shards *Shards
	counts *Map[int]
}

func withCounters(t *testing.T, f func(*testing.T, *counterCluster)) {
	synctest.Test(t, func(t *testing.T) {
		testbed.SleepToPresent()
		c := &counterCluster{t, testbed.New(t), make(map[string]*counter)}
		c.heal()
		defer func() {
			c.kill(slices.Collect(maps.Values(c.members))...)
		}()
		f(t, c)
	})
}

func (c *counterCluster) heal() {
	c.net.Heal()
	c.net.SetAll(memberlisttest.Conditions{Latency: time.Millisecond})
}

func onDisk(m *counter) { m.files = disktest.New() }

// start starts members together, and gives their shard the time to start.
func (c *counterCluster) start(names []string, change ...func(*counter)) {
	c.launch(names, change...)
	time.Sleep(15 * time.Second)
}

// launch is like start, but waits only for Start.
func (c *counterCluster) launch(names []string, change ...func(*counter)) {
	var starting sync.WaitGroup
	for _, name := range names {
		m := c.create(name, change)
		starting.Go(func() {
			if err := m.Start(context.Background()); err != nil {
				c.t.Errorf("start %s: %v", name, err)
			}
			go m.shards.Run(context.Background(), m.work)
		})
	}
	starting.Wait()
}

func (c *counterCluster) create(name string, change []func(*counter)) *counter {
	m := &counter{name: name, voters: threeVoters}
	m.work = m.serve
	for _, f := range change {
		f(m)
	}
	opts := Options{Seeds: fixedSeeds(c.net.Addr("a"), c.net.Addr("b"), c.net.Addr("c")), MaxBytes: m.maxBytes}
	if m.files != nil {
		opts.Dir = "/node"
	}
	m.Node = New(c.net.LANConfig(name), opts)
	m.disk.fs, m.clock.ahead = m.files, m.ahead
	if !m.hasNoMap {
		m.counts = OpenMap[int](m.Node, "counts")
	}
	m.shards = OpenShards(m.Node, "counters", 1, WithQuorum(m.voters, counterLease))
	c.members[name] = m
	return m
}

func (m *counter) serve(ctx context.Context, shard Shard) {
	_ = addQuery.Handle(shard, func(ctx context.Context, key string, n int) (total int, err error) {
		err = m.counts.Update(key, func(old int, _ bool) (int, error) {
			total = old + n
			return total, nil
		})
		if err != nil {
			return 0, err
		}
		return total, m.Sync(ctx)
	})
	<-ctx.Done()
}

func (m *counter) add(n int) (total int, err error) {
	return addQuery.Call(context.Background(), m.shards, "k", n)
}

// wantTotal adds n through a member, and checks the result.
func (c *counterCluster) wantTotal(m *counter, n, want int) {
	c.t.Helper()
	if total, err := m.add(n); total != want || err != nil {
		c.t.Fatalf("adding %d on %s: got %d, %v, want %d", n, m.name, total, err, want)
	}
}

// roles returns the owner of the shard, and the other two of the three voters.
func (c *counterCluster) roles() (owner, second, third *counter) {
	o, _ := c.members["a"].shards.Owner("k")
	others := slices.DeleteFunc(slices.Clone(threeVoters), func(name string) bool { return name == o.Name })
	return c.members[o.Name], c.members[others[0]], c.members[others[1]]
}

// kill takes the power from members. Their files are then those that have survived.
func (c *counterCluster) kill(members ...*counter) {
	for _, m := range members {
		if m.files != nil {
			m.files = m.files.AfterPowerFailure(rand.New(rand.NewPCG(1, 0)))
		}
		c.net.Crash(m.name)
	}
	for _, m := range members {
		if list := m.Memberlist(); list != nil {
			_ = list.Shutdown()
		}
	}
	for _, m := range members {
		_ = m.Close()
		delete(c.members, m.name)
	}
}

// wantProblem checks that a member has a problem with a code and a text.
func (c *counterCluster) wantProblem(m *counter, code, text string) {
	c.t.Helper()
	problems := m.Memberlist().Problems()
	if !slices.ContainsFunc(problems, func(p memberlist.Problem) bool { return string(p.Code) == code && strings.Contains(p.Text, text) }) {
		c.t.Errorf("%s has the problems %v, want %s with %q", m.name, problems, code, text)
	}
}

// wantRefusal checks that a request is not admitted, and that the error has a text.
func (c *counterCluster) wantRefusal(m *counter, text string) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	if total, err := addQuery.Call(ctx, m.shards, "k", 0); !errors.Is(err, ErrNotAdmitted) || !strings.Contains(err.Error(), text) {
		c.t.Errorf("a request on %s returns %d, %v, want ErrNotAdmitted with %q", m.name, total, err, text)
	}
}

// epoch returns the epoch of the shard.
func (c *counterCluster) epoch() (epoch uint64) {
	c.t.Helper()
	for _, m := range c.members {
		_ = m.shards.Do(context.Background(), "k", func(_ context.Context, shard Shard) { epoch = shard.Epoch })
	}
	if epoch == 0 {
		c.t.Fatal("the shard runs nowhere")
	}
	return epoch
}

// withFilesOf restarts members with the files of their previous processes.
func withFilesOf(previous ...*counter) func(*counter) {
	return func(m *counter) {
		m.files = previous[slices.IndexFunc(previous, func(p *counter) bool { return p.name == m.name })].files
	}
}

// hold calls f in a handler on the owner, and returns when f has begun.
func (m *counter) hold(f func(context.Context)) {
	go m.shards.Do(context.Background(), "k", func(ctx context.Context, _ Shard) { f(ctx) })
	synctest.Wait()
}
