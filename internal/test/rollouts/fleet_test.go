package rollouts

import (
	"context"
	"fmt"
	"log"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/discover"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/internal/testutil/nodetest"
	"github.com/memberlist/memberlist/internal/testutil/testbed"
)

// A fleet creates and ends the processes of a history.
type fleet struct {
	plan        plan
	rand        *rand.Rand
	hosts       *hosts
	registry    *registry
	trace       *trace
	answersJoin func(*process)
	localStates atomic.Int64

	mu       sync.Mutex
	running  []*process
	latest   map[int]*process // by slot
	launched int
}

func newFleet(t *testing.T, p plan, answersJoin func(*process)) *fleet {
	testbed.SleepToPresent()
	random := longtest.Rand(t)
	f := &fleet{
		plan: p, rand: random, hosts: newHosts(t, p.network), registry: &registry{plan: p.seeding, rand: random},
		trace: &trace{begun: time.Now()}, answersJoin: answersJoin, latest: make(map[int]*process),
	}
	t.Cleanup(f.close)
	return f
}

func (f *fleet) close() {
	for _, p := range f.processes() {
		f.stop(p, shutdown)
	}
	time.Sleep(time.Minute) // until the calls in progress have returned
}

// processes returns those that have not ended yet.
func (f *fleet) processes() []*process {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.running)
}

// serving returns the processes that take requests.
func (f *fleet) serving() []*process {
	return slices.DeleteFunc(f.processes(), func(p *process) bool { return !p.serves() })
}

// inSlot returns a slot's latest process.
func (f *fleet) inSlot(slot int) *process {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.latest[slot]
}

// launch adds a process. The caller must call its method start.
func (f *fleet) launch(slot int, required writeSet) *process {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.launched++
	p := f.successor(slot)
	p.addr, p.seeds, p.required = f.hosts.addr(p.host), f.fixedSeeds(slot), required
	ctx, cancel := context.WithCancel(context.Background())
	p.replica, p.cancel = newReplica(f.environment(ctx, p)), cancel
	f.running, f.latest[slot] = append(f.running, p), p
	f.registry.add(p.addr)
	f.trace.printf("%s starts with the seeds %v", p, p.seeds)
	return p
}

// successor returns a slot's next process, with its name and host. f.mu must be
// held.
func (f *fleet) successor(slot int) *process {
	p := &process{slot: slot, name: fmt.Sprint("m", slot), host: firstHostOf(slot)}
	before := f.latest[slot]
	if before == nil {
		return p
	}
	if f.plan.newName {
		p.name += fmt.Sprint("-", f.launched)
	}
	if f.plan.newAddress {
		p.host += fmt.Sprint("-", f.launched)
	}
	p.isExpected = p.name == before.name && p.host == before.host && before.exited.Load() != leave
	return p
}

// firstHostOf returns a slot's host in the first deploy.
func firstHostOf(slot int) string { return fmt.Sprint("host", slot) }

// fixedSeeds returns the addresses that a slot's next process gets as seeds.
// f.mu must be held.
func (f *fleet) fixedSeeds(slot int) (seeds []string) {
	hosts := 0
	switch f.plan.seeds {
	case allHosts:
		hosts = f.plan.size
	case twoHosts:
		hosts = 2
	case firstHost:
		hosts = min(slot, 1)
	case atStart:
		for _, p := range f.running {
			seeds = append(seeds, p.addr)
		}
	}
	for i := range hosts {
		seeds = append(seeds, f.hosts.addr(firstHostOf(i)))
	}
	return seeds
}

func (f *fleet) environment(ctx context.Context, p *process) environment {
	return environment{
		program: f.plan.program, conf: f.config(ctx, p), seeds: f.source(p), localStates: &f.localStates,
		created: func(list *memberlist.Memberlist) {
			nodetest.Parts(list).Resolver.System = f.registry.resolve
			p.list.Store(list)
		},
		answersJoin: func() { f.answersJoin(p) },
		tracef:      func(format string, args ...any) { f.trace.printf("%s %s", p, fmt.Sprintf(format, args...)) },
	}
}

func (f *fleet) config(ctx context.Context, p *process) *memberlist.Config {
	conf := f.hosts.config(ctx, p.host)
	conf.Name = p.name
	conf.StrictBootstrap = f.plan.strict
	conf.EnableCompression = false // the bulk consists of zeros
	if f.plan.labeled {
		conf.Label = "kv"
	}
	if f.plan.noPushPull {
		conf.PushPullInterval = 0
	}
	if *logNodes {
		conf.LogOutput, conf.Logger = nil, log.New(f.trace, fmt.Sprint("    ", p, " "), 0)
	}
	return conf
}

func (f *fleet) source(p *process) discover.Source {
	switch f.plan.seeds {
	case fromAPI:
		return f.registry.ask
	case fromDNS:
		return discover.Static(serviceName)
	}
	return discover.Static(p.seeds...)
}

// stop ends a process.
func (f *fleet) stop(p *process, how exit) {
	f.trace.printf("%s ends by %s", p, how)
	p.exited.Store(how)
	if how == crash {
		f.hosts.bed.Crash(p.host)
	}
	p.stop(how == leave)
	p.cancel()
	f.registry.remove(p.addr)
	if f.plan.newAddress {
		f.hosts.giveUp(p.host)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.running = slices.DeleteFunc(f.running, func(other *process) bool { return other == p })
}
