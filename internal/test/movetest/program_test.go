package movetest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/cluster"
	"github.com/memberlist/memberlist/internal/testutil/nodetest"
	"github.com/memberlist/memberlist/internal/testutil/testbed"
	"github.com/memberlist/memberlist/memberlisttest"
)

const shardCount = 12

var (
	voters = []string{"a", "b", "c"}

	// Both queries are answered with the name of the node that handles them.
	askMember = cluster.Query[string, string]{Name: "member"}
	askShard  = cluster.ShardQuery[string, string]{Name: "shard"}
)

// A site has the hosts on which the program runs.
type site struct {
	*testing.T
	net     *testbed.Bed
	roaming nodetest.Roaming
	dir     string
	all     []*process // the members, and then the visitor
	members []*process
	growing sync.Mutex // held to append to all, and to read it in a timer's move

	plainRuns, quorumRuns [shardCount]atomic.Int32 // on how many members each shard runs
}

// A process runs the program. The one that is named "visitor" is a visitor.
type process struct {
	*cluster.Node
	name   string
	values *cluster.Map[string]
	own    *cluster.MemberMap[string]
	topic  *cluster.Topic[string]
	quorum *cluster.Quorum
	shards []*cluster.Shards
	outbox memberlist.Outbox

	isSick    atomic.Bool // its check fails
	heard     sync.Map    // the topic's messages
	delivered sync.Map    // the Outbox's messages
}

func newSite(t *testing.T) *site {
	s := &site{T: t, net: testbed.New(t), dir: t.TempDir()}
	s.net.SetAll(memberlisttest.Conditions{Latency: time.Millisecond})
	return s
}

// start starts a process, without its shards. If inStart is not nil, Start calls it
// before the process first contacts its seed.
func (s *site) start(name string, inStart func(*process)) *process {
	p := &process{name: name}
	var once sync.Once
	opts := cluster.Options{Visitor: name == "visitor", Check: p.check}
	opts.Seeds = func(context.Context) ([]string, error) {
		if inStart != nil {
			once.Do(func() { inStart(p) })
		}
		return []string{s.net.Addr("a")}, nil
	}
	if !opts.Visitor {
		opts.Dir, opts.Rejoin = filepath.Join(s.dir, name), true
		s.members = append(s.members, p)
	}
	s.growing.Lock()
	s.all = append(s.all, p)
	s.growing.Unlock()
	p.Node = cluster.New(s.config(p), opts)
	s.Cleanup(func() { _ = p.Close() })
	s.must(p.open(s.Context()))
	s.must(p.Start(s.within(time.Minute)))
	return p
}

func (s *site) config(p *process) *memberlist.Config {
	conf := s.net.LANConfig(p.name)
	conf.Zone, conf.SecretKey = "zone of "+p.name, bytes.Repeat([]byte{1}, 32)
	conf.Delegate, conf.Outbox = &nodetest.App{Msg: p.deliver}, &p.outbox
	s.roaming.Install(conf)
	return conf
}

// open opens everything but the shards.
func (p *process) open(ctx context.Context) error {
	p.values = cluster.OpenMap[string](p.Node, "values")
	p.own = cluster.OpenMemberMap[string](p.Node, "own")
	p.topic = cluster.OpenTopic[string](p.Node, "topic")
	p.quorum = p.Quorum(voters, 0)
	messages := p.topic.Subscribe(ctx)
	go func() {
		for msg := range messages {
			p.heard.Store(msg.Value, true)
		}
	}()
	return errors.Join(p.own.Set(p.name), askMember.Handle(p.Node, p.answer))
}

func (p *process) openShards() {
	p.shards = []*cluster.Shards{
		cluster.OpenShards(p.Node, "plain", shardCount, cluster.WithSplitBrain()),
		cluster.OpenShards(p.Node, "quorum", shardCount, cluster.WithQuorum(voters, 0)),
	}
}

func (s *site) runShards(p *process) {
	p.openShards()
	for i, runs := range []*[shardCount]atomic.Int32{&s.plainRuns, &s.quorumRuns} {
		go p.shards[i].Run(s.Context(), func(ctx context.Context, shard cluster.Shard) {
			if n := runs[shard.Index].Add(1); n > 1 && runs == &s.quorumRuns {
				s.Errorf("shard %d runs twice despite its quorum", shard.Index)
			}
			defer runs[shard.Index].Add(-1)
			askShard.Handle(shard, p.answer)
			<-ctx.Done()
		})
	}
}

func (p *process) answer(context.Context, string, string) (string, error) { return p.name, nil }

func (p *process) check(context.Context) error {
	if p.isSick.Load() {
		return fmt.Errorf("%s is sick", p.name)
	}
	return nil
}

func (p *process) deliver(msg []byte) {
	if _, isKnown := p.delivered.LoadOrStore(string(msg), true); !isKnown {
		p.outbox.Forward(string(msg), msg)
	}
}

// move changes the address of a process, which ends its connections.
func (s *site) move(p *process) {
	s.growing.Lock()
	all := s.all
	s.growing.Unlock()
	for _, other := range all {
		if other != p {
			s.net.Break(p.name, other.name)
		}
	}
	s.roaming.Move(p.Memberlist())
}

func (s *site) within(limit time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(s.Context(), limit)
	s.Cleanup(cancel)
	return ctx
}

func (s *site) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}
