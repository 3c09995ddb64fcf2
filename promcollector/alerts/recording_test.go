package alerts

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/cluster"
	"github.com/memberlist/memberlist/discover"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/internal/testutil/promtest"
	"github.com/memberlist/memberlist/internal/testutil/testbed"
	"github.com/memberlist/memberlist/memberlisttest"
	"github.com/memberlist/memberlist/status"
)

const rulesFile = "memberlist.yml"

// names are the nodes of a cluster.
var names = []string{"a", "b", "c", "d", "e", "f"}

// job is a cluster that is scraped as Prometheus would.
type job struct {
	*memberlisttest.Network
	promtest.Recording
	t *testing.T

	lists    map[string]*memberlist.Memberlist // the nodes that answer scrapes
	handlers map[*memberlist.Memberlist]http.Handler
}

// record runs a scenario in virtual time.
func record(t *testing.T, scenario func(*job)) *job {
	longtest.RequireProgram(t, "promtool")
	if longtest.Race() {
		t.Skip("other packages test these nodes for races, in a tenth of the time")
	}
	j := &job{lists: make(map[string]*memberlist.Memberlist), handlers: make(map[*memberlist.Memberlist]http.Handler)}
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(time.Minute) }) // until all dials have returned
		j.Network, j.t = testbed.Network(t), t
		scenario(j)
	})
	j.t = t
	return j
}

func (j *job) check(err error) {
	j.t.Helper()
	if err != nil {
		j.t.Fatal(err)
	}
}

func (j *job) config(name string) *memberlist.Config {
	conf := memberlist.DefaultLANConfig()
	conf.Name, conf.Transport, conf.LogOutput = name, j.Transport(name), io.Discard
	return conf
}

// start starts a node. It tries to join all other nodes, of which some may not
// run.
func (j *job) start(name string, changes ...func(*memberlist.Config)) {
	conf := j.config(name)
	for _, change := range changes {
		change(conf)
	}
	list := j.create(name, conf)
	for _, seed := range names {
		_, _ = list.Join([]string{j.Addr(seed)})
	}
}

// create starts a node that joins nobody.
func (j *job) create(instance string, conf *memberlist.Config) *memberlist.Memberlist {
	list, err := memberlist.Create(conf)
	j.check(err)
	j.t.Cleanup(func() { list.Shutdown() })
	j.lists[instance] = list
	return list
}

// startAll starts all nodes, and lets them run for a while.
func (j *job) startAll(changes ...func(*memberlist.Config)) {
	for _, name := range names {
		j.start(name, changes...)
	}
	j.run(3 * time.Minute)
}

// startNode starts a node of package cluster, after open has opened its KVs.
func (j *job) startNode(name string, opts cluster.Options, open ...func(*cluster.Node)) *cluster.Node {
	opts.Seeds = discover.Static(j.Addr("a"), j.Addr("b"))
	node := cluster.New(j.config(name), opts)
	j.t.Cleanup(func() { node.Close() })
	for _, f := range open {
		f(node)
	}
	j.check(node.Start(j.t.Context()))
	j.lists[name] = node.Memberlist()
	return node
}

// runShards runs a function for the shards of a node.
func (j *job) runShards(node *cluster.Node, f func(context.Context, cluster.Shard)) {
	go cluster.OpenShards(node, "jobs", 8, cluster.WithSplitBrain()).Run(j.t.Context(), f)
}

func untilMoved(ctx context.Context, _ cluster.Shard) { <-ctx.Done() }

func (j *job) kill(names ...string) {
	for _, name := range names {
		j.check(j.lists[name].Shutdown())
		delete(j.lists, name)
	}
}

func (j *job) leave(names ...string) {
	for _, name := range names {
		j.check(j.lists[name].Leave(5 * time.Second))
		j.kill(name)
	}
}

// run lets time pass, and scrapes the nodes.
func (j *job) run(d time.Duration) {
	for range d / promtest.Interval {
		time.Sleep(promtest.Interval)
		for name := range j.lists {
			j.scrape(name)
		}
		j.EndRound()
	}
}

// scrape records the metrics of a node as those of the current round.
func (j *job) scrape(instance string) {
	w := httptest.NewRecorder()
	list := j.lists[instance]
	if j.handlers[list] == nil {
		j.handlers[list] = status.Handler(list)
	}
	j.handlers[list].ServeHTTP(w, httptest.NewRequest("GET", "/metrics", nil))
	j.Add(instance, w.Body.String())
}

// verify is promtest.Recording.Verify with the rules of this folder. It also
// checks that no problem is unreported.
func (j *job) verify(some, none []string) {
	j.t.Helper()
	j.Verify(j.t, rulesFile, some, append(none, unreported))
}
