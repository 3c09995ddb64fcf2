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
	dns         *dns
	trace       *trace
	answersJoin func(*process)
	meter       *meter
	visits      atomic.Int64

	mu       sync.Mutex
	running  []*process
	latest   map[int]*process // by slot
	launched int
}

func newFleet(t *testing.T, p plan, answersJoin func(*process)) *fleet {
	testbed.SleepToPresent()
	random, m := longtest.Rand(t), new(meter)
	f := &fleet{
		plan: p, rand: random, hosts: newHosts(t, p.network, p.ipv6, m), registry: &registry{plan: p.seeding, rand: random},
		meter: m, trace: &trace{begun: time.Now()}, answersJoin: answersJoin, latest: make(map[int]*process),
	}
	f.dns = &dns{plan: p.naming, rand: random, hosts: f.hosts, registry: f.registry}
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

// stateful returns the processes that keep the state.
func (f *fleet) stateful() []*process {
	return slices.DeleteFunc(f.processes(), func(p *process) bool { return p.role != stateful })
}

// serving returns the stateful members that take requests.
func (f *fleet) serving() []*process {
	return slices.DeleteFunc(f.stateful(), func(p *process) bool { return !p.serves() })
}

// inSlot returns a slot's latest process.
func (f *fleet) inSlot(slot int) *process {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.latest[slot]
}

// launch adds a process. The caller must call its method start.
func (f *fleet) launch(slot int) *process {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.launched++
	p := f.successor(slot)
	p.addr, p.seeds, p.log.trace = f.hosts.addr(p.host), f.plan.fixedSeeds(slot, f.running), f.trace
	f.hosts.startSidecar(p.host)
	ctx, cancel := context.WithCancel(context.Background())
	p.replica, p.cancel = newReplica(f.environment(ctx, p)), cancel
	f.running, f.latest[slot] = append(f.running, p), p
	f.dns.add(p.host)
	if p.role == stateful || f.plan.areSeeds {
		f.registry.add(p.addr)
	}
	if f.plan.visitors {
		go f.visit(ctx, p)
	}
	f.trace.printf("%s starts on %s with the seeds %v", p, p.host, p.seeds)
	return p
}

// successor returns a slot's next process, with its name and host. f.mu must be
// held.
func (f *fleet) successor(slot int) *process {
	p := &process{role: stateful, slot: slot, name: fmt.Sprint("m", slot), host: firstHostOf(slot), started: time.Now()}
	if slot < 0 {
		p.role, p.name = f.plan.role, fmt.Sprint(f.plan.role, -slot)
	}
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
	p.predecessor = before
	p.isExpected = p.name == before.name && p.host == before.host && before.exited.Load() != leave
	return p
}

func (f *fleet) environment(ctx context.Context, p *process) environment {
	conf := f.config(ctx, p.host, p.name, &p.log)
	conf.StrictBootstrap, conf.MayStartEmpty = f.plan.strict, f.plan.mayStartEmpty
	conf.Events = &nodetest.App{Join: func(n *memberlist.Node) { p.noteMember(n.Name, f.stateful) }}
	return environment{
		program: f.plan.program, role: p.role, conf: conf, seeds: f.source(p), meter: f.meter, isJoining: &p.isJoining,
		created: func(list *memberlist.Memberlist) {
			nodetest.Parts(list).Resolver.System = p.lookups.record(p.host, f.dns.resolverOf(p.host))
			p.list.Store(list)
		},
		answersJoin: func() { f.answersJoin(p) },
		tracef:      func(format string, args ...any) { f.trace.printf("%s %s", p, fmt.Sprintf(format, args...)) },
	}
}

// config returns the settings that all nodes share.
func (f *fleet) config(ctx context.Context, host, name string, logs *logWatch) *memberlist.Config {
	f.meter.starts.Add(1)
	conf := f.hosts.config(ctx, host, f.plan.Preset)
	conf.Name = name
	conf.LogOutput, conf.Logger = nil, log.New(logs, fmt.Sprint("    ", name, " "), 0)
	conf.EnableCompression = false // the bulk consists of zeros
	if f.plan.labeled {
		conf.Label = "kv"
	}
	if f.plan.noPushPull {
		conf.PushPullInterval = 0
	}
	return conf
}

// stop ends a process.
func (f *fleet) stop(p *process, how exit) {
	f.trace.printf("%s ends by %s", p, how)
	p.exited.Store(how)
	if how != shutdown { // which the members notice only later
		joining := slices.DeleteFunc(f.processes(), func(other *process) bool { return !other.isJoining.Load() })
		p.missedBy.Store(&joining)
	}
	if how == crash {
		f.hosts.bed.Crash(p.host)
	}
	p.stop(how == leave)
	p.cancel()
	f.dns.remove(p.host)
	f.registry.remove(p.addr)
	if f.plan.newAddress {
		f.hosts.giveUp(p.host)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.running = slices.DeleteFunc(f.running, func(other *process) bool { return other == p })
}
