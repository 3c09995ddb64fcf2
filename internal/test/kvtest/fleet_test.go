package kvtest

import (
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/cluster"
	"github.com/memberlist/memberlist/discover"
	"github.com/memberlist/memberlist/internal/core/emulation"
	"github.com/memberlist/memberlist/internal/testutil/disktest"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/internal/testutil/testbed"
	"github.com/memberlist/memberlist/memberlisttest"
)

var (
	voters     = []string{"a", "b", "c"}
	withVoters = cluster.KVOptions{Voters: voters, AllowInMemory: true}
)

// fleet creates nodes on one network.
type fleet struct {
	*memberlisttest.Network
	t     *testing.T
	disks map[string]*disktest.FS // by member, for those with Options.Dir
	log   *sharedLog
}

func run(t *testing.T, f func(*testing.T, *fleet)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		network := testbed.Network(t, memberlisttest.WithSeed(longtest.Seed(t)))
		network.SetAll(memberlisttest.Conditions{Latency: time.Millisecond})
		f(t, &fleet{network, t, make(map[string]*disktest.FS), new(sharedLog)})
	})
}

// node creates a node, which the test's end closes.
func (f *fleet) node(name string, opts cluster.Options) *cluster.Node {
	conf, transport := memberlist.DefaultLANConfig(), f.Transport(name)
	conf.Name, conf.Transport, conf.LogOutput = name, transport, f.log
	if opts.Dir != "" {
		if f.disks[name] == nil {
			f.disks[name] = disktest.New()
		}
		emulation.SetComputer(transport, emulation.Computer{Files: f.disks[name]})
	}
	node := cluster.New(conf, opts)
	f.t.Cleanup(func() { node.Close() })
	return node
}

func (f *fleet) seeded(opts cluster.Options) cluster.Options {
	opts.Seeds = discover.Static(f.Addr("a"), f.Addr("b"), f.Addr("c"))
	return opts
}

func (f *fleet) start(nodes ...*cluster.Node) {
	var starts sync.WaitGroup
	for _, node := range nodes {
		starts.Go(func() { want(f.t, node.Start(f.t.Context()), nil) })
	}
	starts.Wait()
}

// counting is a member with counters.
type counting struct {
	*cluster.Counters
	node *cluster.Node
}

func (f *fleet) counting(name string, opts cluster.Options, o cluster.KVOptions) counting {
	node := f.node(name, f.seeded(opts))
	return counting{cluster.OpenCounters(node, "counts", o), node}
}

// startVoters returns when the voters serve their counters.
func (f *fleet) startVoters(opts cluster.Options) (a, b, c counting) {
	a, b, c = f.counting("a", opts, withVoters), f.counting("b", opts, withVoters), f.counting("c", opts, withVoters)
	f.start(a.node, b.node, c.node)
	time.Sleep(10 * time.Second)
	return a, b, c
}

// startAlone starts a node without seeds.
func startAlone[T any](f *fleet, opts cluster.Options) (*cluster.KV[T], *cluster.Node) {
	node := f.node("alone", opts)
	kv := cluster.OpenKV[T](node, "values", cluster.KVOptions{})
	f.start(node)
	return kv, node
}

// want checks an error. Only ErrUncertain may be uncertain.
func want(t *testing.T, err, target error) {
	t.Helper()
	if !errors.Is(err, target) || target != cluster.ErrUncertain && errors.Is(err, cluster.ErrUncertain) {
		t.Errorf("got the error %v, want %v", err, target)
	}
}

func errOf[T any](_ T, err error) error { return err }
