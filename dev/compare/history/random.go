package history

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"time"
)

// Random returns the history with the given seed: two to nine processes form a
// cluster, and then one to five incidents begin, which may overlap.
func Random(seed uint64) *History {
	g := &generator{History: &History{Seed: seed}, rand: rand.New(rand.NewPCG(seed, 0))}
	g.Key, g.Label, g.Mixed = g.chance(0.3), g.chance(0.3), g.chance(0.25)
	g.Loss = pick(g, 0, 0, 0, 0, 0.01, 0.05)
	g.formCluster(pick(g, 2, 3, 3, 4, 5, 5, 6, 7, 9))
	if g.chance(0.4) {
		hosts := g.rand.Perm(len(g.Processes))
		g.Defect = Defect{pick(g, NoUDPIn, NoUDP, Far, BrokenLink), Host(hosts[0] + 1), Host(hosts[1] + 1)}
	}
	for range 1 + g.rand.IntN(5) {
		g.now += g.between(500*time.Millisecond, time.Minute)
		if len(g.running()) > 0 {
			pick(g, g.restart, g.restart, g.crashLoop, g.restartAndJoin, g.rollout, g.stopSome,
				g.addWorker, g.runJob, g.loseWorkers, g.cut, g.cut, g.cutDuringRollout, g.pause)()
		}
	}
	g.addContacts()
	g.Discovery, g.LastBroadcasts = g.chance(0.3), g.chance(0.4)
	return g.History
}

// A generator writes a history. Each incident is a method that begins at now,
// and may add events in the future.
type generator struct {
	*History
	rand  *rand.Rand
	now   time.Duration
	hosts Host // the last host; the first one is that of the seed
	names int  // number of names so far
}

// seedHost is the host that the first processes join.
const seedHost Host = 1

// formCluster starts the seed, and processes that join it.
func (g *generator) formCluster(size int) {
	g.start(g.newName(), g.newHost(), 0).Contacts = []Host{}
	for range size - 1 {
		g.now += g.between(10*time.Millisecond, time.Second)
		g.start(g.newName(), g.newHost(), g.now).Contacts = []Host{seedHost}
	}
	g.now += g.between(time.Second, 20*time.Second)
}

// restart ends a process and starts its successor.
func (g *generator) restart() {
	g.replace(g.victim(), g.now, g.ending(), g.between(100*time.Millisecond, 3*time.Minute), g.identity())
}

// crashLoop restarts one process several times.
func (g *generator) crashLoop() {
	p, at := g.victim(), g.now
	for range 2 + g.rand.IntN(2) {
		p = g.replace(p, at, Killed, g.between(3*time.Second, 40*time.Second), identity{})
		at = p.Start + g.between(time.Second, time.Minute)
	}
}

// restartAndJoin lets a new process join the seed just after its restart.
func (g *generator) restartAndJoin() {
	p := g.replace(g.preferring(seedHost), g.now, g.ending(), g.between(100*time.Millisecond, 3*time.Second), identity{})
	g.start(g.newName(), g.newHost(), p.Start+g.between(10*time.Millisecond, 2*time.Second)).Contacts = []Host{p.Host}
}

// rollout replaces all processes, one after the other.
func (g *generator) rollout() { g.replaceAll(g.running()) }

// cutDuringRollout replaces all processes but one, which is cut off meanwhile.
func (g *generator) cutDuringRollout() {
	all := g.running()
	end := g.replaceAll(all[1:]) + g.between(time.Second, 30*time.Second)
	g.Outages = append(g.Outages, Outage{Hosts: []Host{all[0].Host}, Start: g.now, End: end})
}

// stopSome ends up to half of the processes for good.
func (g *generator) stopSome() {
	all, ending := g.running(), g.ending()
	for _, p := range all[:g.rand.IntN(len(all)/2+1)] {
		p.End, p.Ending = g.now, ending
	}
}

// addWorker starts a process with a new name.
func (g *generator) addWorker() { g.start(g.newName(), g.spareHost(), g.now) }

// runJob starts a process that leaves soon.
func (g *generator) runJob() {
	p := g.start(g.newName(), g.spareHost(), g.now)
	p.End, p.Ending = g.now+g.between(5*time.Millisecond, 5*time.Second), Leaves
}

// loseWorkers starts many processes in turn, each of which fails soon.
func (g *generator) loseWorkers() {
	ending := pick(g, Killed, HostFails)
	for range 4 + g.rand.IntN(20) {
		p := g.start(g.newName(), g.newHost(), g.now)
		p.End, p.Ending = g.now+g.between(time.Second, 5*time.Second), ending
		g.now += g.between(500*time.Millisecond, 3*time.Second)
	}
}

// cut separates up to half of the processes from the others.
func (g *generator) cut() {
	all := g.running()
	o := Outage{Start: g.now, End: g.now + g.between(time.Second, 3*time.Minute)}
	for _, p := range all[:1+g.rand.IntN((len(all)+1)/2)] {
		o.Hosts = append(o.Hosts, p.Host)
	}
	g.Outages = append(g.Outages, o)
}

// pause pauses the host of a process.
func (g *generator) pause() {
	end := g.now + g.between(500*time.Millisecond, 2*time.Minute)
	g.Outages = append(g.Outages, Outage{Hosts: []Host{g.victim().Host}, Start: g.now, End: end, Pause: true})
}

// identity says how a process differs from its predecessor.
type identity struct{ newName, newHost bool }

// identity returns a random identity. Most processes keep name and address.
func (g *generator) identity() identity {
	return pick(g, identity{}, identity{}, identity{}, identity{newHost: true}, identity{newName: true}, identity{true, true})
}

// ending returns a random Ending.
func (g *generator) ending() Ending { return pick(g, Leaves, Killed, Killed, HostFails) }

// replaceAll replaces processes in turn. It returns the time of the last start.
func (g *generator) replaceAll(processes []*Process) time.Duration {
	at, ending, id := g.now, g.ending(), g.identity()
	down, gap := g.between(100*time.Millisecond, 10*time.Second), g.between(500*time.Millisecond, 15*time.Second)
	for _, p := range processes {
		at = g.replace(p, at+gap, ending, down, id).Start
	}
	return at
}

// replace ends p at the given time, and returns its successor, which starts
// after down. A seed that keeps its name and address usually joins nobody.
func (g *generator) replace(p *Process, at time.Duration, ending Ending, down time.Duration, id identity) *Process {
	if ending == Leaves { // a supervisor waits for the exit, and Leave of the reference takes several gossip rounds
		down = max(down, time.Second)
	}
	p.End, p.Ending = at, ending
	next := g.start(p.Name, p.Host, at+down)
	if id.newName {
		next.Name = g.newName()
	}
	if id.newHost {
		next.Host = g.newHost()
	}
	if id == (identity{}) && p.Host == seedHost && g.chance(0.7) {
		next.Contacts = []Host{}
	}
	return next
}

// start adds a process. Unless the caller sets its contacts, addContacts does.
func (g *generator) start(name string, host Host, at time.Duration) *Process {
	p := &Process{Name: name, Host: host, Start: at, End: Never, Reference: g.Mixed && g.chance(0.5)}
	g.Processes = append(g.Processes, p)
	return p
}

// addContacts gives each process without contacts up to three hosts whose
// processes run when it starts. Often the seed is the first.
func (g *generator) addContacts() {
	for _, p := range g.Processes {
		if p.Contacts != nil {
			continue
		}
		others := g.shuffled(func(o *Process) bool { return o != p && o.runs(p.Start) })
		if i := slices.IndexFunc(others, func(o *Process) bool { return o.Host == seedHost }); i > 0 && g.chance(0.5) {
			others[0], others[i] = others[i], others[0]
		}
		for _, o := range others[:min(3, len(others))] {
			p.Contacts = append(p.Contacts, o.Host)
		}
	}
}

// running returns, in random order, the processes that run now and have no end
// yet.
func (g *generator) running() []*Process {
	return g.shuffled(func(p *Process) bool { return p.Start < g.now && p.End == Never })
}

// shuffled returns the matching processes in random order.
func (g *generator) shuffled(matches func(*Process) bool) []*Process {
	all := slices.DeleteFunc(slices.Clone(g.Processes), func(p *Process) bool { return !matches(p) })
	g.rand.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	return all
}

// victim returns a running process. It prefers the seed and the host with the
// defect, because more depends on them.
func (g *generator) victim() *Process {
	return g.preferring(pick(g, seedHost, g.Defect.Host, g.Defect.Host))
}

// preferring returns the running process of a host, or else a random one.
func (g *generator) preferring(host Host) *Process {
	all := g.running()
	return all[max(0, slices.IndexFunc(all, func(p *Process) bool { return p.Host == host }))]
}

// spareHost returns a new host, or one whose last process has ended.
func (g *generator) spareHost() Host {
	host := Host(1 + g.rand.IntN(int(g.hosts)))
	if slices.ContainsFunc(g.Processes, func(p *Process) bool { return p.Host == host && p.End >= g.now }) {
		return g.newHost()
	}
	return host
}

func (g *generator) newHost() Host {
	g.hosts++
	return g.hosts
}

func (g *generator) newName() string {
	g.names++
	return fmt.Sprint("n", g.names)
}

// between returns a random time whose logarithm is uniformly distributed, so
// that short and long times are equally common.
func (g *generator) between(least, most time.Duration) time.Duration {
	factor := math.Pow(float64(most)/float64(least), g.rand.Float64())
	return time.Duration(float64(least) * factor).Round(time.Millisecond)
}

func (g *generator) chance(p float64) bool { return g.rand.Float64() < p }

// pick returns one of the values.
func pick[T any](g *generator, values ...T) T { return values[g.rand.IntN(len(values))] }
