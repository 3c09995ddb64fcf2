package rollouts

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

// ordinary returns a plan in which three members restart one by one on a LAN.
func ordinary() plan {
	return plan{
		program:    program{store: delegateStore, labeled: true, bytes: 10_000},
		seeding:    seeding{seeds: twoHosts},
		network:    network{Link: lan},
		firstStart: firstStart{Spread: 200 * ms},
		schedule: schedule{
			size: 3, Age: 40 * time.Second, change: roll, rollouts: 1, strategy: replace, stop: leave, Down: time.Second, Pause: time.Second,
		},
	}
}

// hazards are rollouts in which a new process has signs that it may be ready
// before it has the data. Random plans hit each only now and then.
var hazards = map[string]func(*plan){
	"DNS lists addresses that are gone":       outdatedDNS,
	"DNS lists addresses that are gone, map":  func(p *plan) { outdatedDNS(p); p.store = clusterMap },
	"DNS lists addresses that are gone, Join": func(p *plan) { outdatedDNS(p); p.joinLoop = true },
	"DNS has just recovered": func(p *plan) {
		p.newAddress = true
		p.seeding = seeding{seeds: fromDNS, TTL: 5 * time.Second, Outage: 15 * time.Second}
	},
	"members find the process before its source answers": func(p *plan) {
		p.size, p.stop, p.Down, p.Pause = 5, shutdown, 100*ms, 0
		p.seeding = seeding{seeds: fromAPI, Lookup: 3 * time.Second}
		p.onlyJoins = true
	},
	"the state is on a slow link": func(p *plan) {
		p.size, p.bytes, p.Link = 2, 2_000_000, oneMbit // 16 s, more than TCPTimeout
	},
	"the sender of the state crashes": func(p *plan) {
		p.bytes, p.Link = 4_000_000, tenMbit
		p.senderExit, p.Down = crash, 100*ms
	},
	"a join is retried with the next process at an address": func(p *plan) {
		p.bytes, p.Link, p.Encoding, p.joinLoop = 4_000_000, tenMbit, 300*ms, true
		p.writes, p.rollouts, p.Down, p.Pause, p.newName = 2, 2, 0, 0, true
		p.seeding = seeding{seeds: fromDNS, TTL: 30 * time.Second, Outage: 15 * time.Second}
	},
	"new members meet each other first": func(p *plan) {
		p.strategy, p.width, p.newAddress, p.newName = surge, 3, true, true
		p.seeding = seeding{seeds: fromAPI, Lookup: 50 * ms}
		p.bytes, p.Link = 1_000_000, oneMbit
	},
}

// outdatedDNS replaces a pair more quickly than a DNS answer expires.
func outdatedDNS(p *plan) {
	p.size, p.newAddress = 2, true
	p.seeding = seeding{seeds: fromDNS, TTL: 30 * time.Second}
}

func TestReadyMemberHasState(t *testing.T) {
	t.Parallel()
	playHazards(t, ordinary(), hazards)
}

// strictHazards are histories in which a strict process has signs that it may start
// an empty cluster, or that it must wait for ever.
var strictHazards = map[string]func(*plan){
	"gateways are seeds": func(p *plan) { p.size, p.company = 5, company{others: 3, role: gateway, areSeeds: true} },
	"a visitor meets a process behind a firewall": func(p *plan) {
		behindFirewall(p)
		p.width, p.visitors = 1, true
	},
	"a visitor meets a process behind a firewall, map": func(p *plan) {
		behindFirewall(p)
		p.width, p.visitors, p.store = 1, true, clusterMap
	},
	"a sidecar refuses streams":   func(p *plan) { p.size, p.Sidecar = 2, 15*time.Second },
	"a partition hides the start": func(p *plan) { p.size, p.PartitionAt, p.Partition = 5, 9*time.Second, 4*time.Second },
	"the seeds have a disk":       func(p *plan) { p.size, p.disk = 5, true },
	"the hosts cannot use IPv6":   func(p *plan) { p.naming = naming{byName: true, ipv6: unrouted} },
	"the own name is 127.0.1.1":   func(p *plan) { p.naming = naming{byName: true, debian: true} },
	"a name resolves after Join": func(p *plan) {
		p.joinLoop, p.naming = true, naming{byName: true, Late: 20 * time.Second}
	},
	"the state is on a slow link with IPv4 and IPv6": func(p *plan) {
		p.size, p.bytes, p.Link = 2, 4_000_000, oneMbit
		p.naming = naming{byName: true, ipv6: routed}
	},
	"most seeds have no process": func(p *plan) { p.size, p.spares = 3, 28 },
}

func TestStrictBootstrap(t *testing.T) {
	longtest.Require(t)
	t.Parallel()
	strict := ordinary()
	strict.strict = true
	playHazards(t, strict, strictHazards)
}

// TestHeirPassesStateOn lets the member that has taken a handover leave, too. Its
// push/pulls meanwhile are mostly with members that keep no state.
func TestHeirPassesStateOn(t *testing.T) {
	t.Parallel()
	p := ordinary()
	p.change, p.company = shrink, company{others: 3, role: monitor}
	playSeeds(t, longtest.Runs(1, 15), func(uint64) plan { return p }, (*history).deployAndChange).wantNoExceptions(t)
}

// TestSoleSeedHistories repeats rare histories in which a process starts empty,
// because the cluster's only seed restarts. A seed does not fix the order of
// goroutines, so a run may also need no exception.
func TestSoleSeedHistories(t *testing.T) {
	longtest.Require(t)
	t.Parallel()
	for _, test := range []struct {
		seeds   []uint64
		allowed []exception
	}{
		{[]uint64{56780, 82854, 124462}, []exception{heldUp}}, // the first has the WAN preset, and the others have the LAN preset
		{[]uint64{29445}, []exception{foundLate}},
		{[]uint64{20881, 164611}, []exception{forgotten}},
		{[]uint64{141013, 174658}, []exception{tooLarge}},
		{[]uint64{9000, 44285, 69115}, []exception{soleSeed}},
		{[]uint64{32915}, []exception{seedDown, misled}},
	} {
		all := newSummary()
		for _, seed := range test.seeds {
			t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
				play(t, seed, drawPlan(seed, delegateStore, bootstrap{mayStartEmpty: true}), (*history).deployAndChange, all)
			})
		}
		for got := range all.exceptions {
			if !slices.Contains(test.allowed, got) {
				t.Errorf("the seeds %v need the exception %q, want only %q", test.seeds, got, test.allowed)
			}
		}
	}
}

// TestStrictBootstrapStopsRollout replaces members whose seeds are the old
// addresses. The replacement of the last seed must not become ready.
func TestStrictBootstrapStopsRollout(t *testing.T) {
	t.Parallel()
	for _, store := range []storeKind{delegateStore, clusterMap} {
		t.Run(string(store), func(t *testing.T) {
			t.Parallel()
			p := ordinary()
			p.store, p.strict, p.newAddress = store, true, true
			if all := playPlan(t, p); all.exceptions[stopped] != all.histories {
				t.Errorf("only %d of %d rollouts have stopped", all.exceptions[stopped], all.histories)
			}
		})
	}
}

// TestRolloutWaitsBehindFirewall has new hosts that are seeds themselves, but do not
// reach the old ones. The rollout must go on without the firewall.
func TestRolloutWaitsBehindFirewall(t *testing.T) {
	t.Parallel()
	for _, store := range []storeKind{delegateStore, clusterMap} {
		for _, strict := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, strict %v", store, strict), func(t *testing.T) {
				t.Parallel()
				p := ordinary()
				p.store, p.strict = store, strict
				behindFirewall(&p)
				playPlan(t, p).wantNoExceptions(t)
			})
		}
	}
}

func behindFirewall(p *plan) {
	p.firewall, p.strategy, p.width, p.newAddress, p.newName = true, surge, 2, true, true
	p.seeding = seeding{seeds: fromDNS, TTL: 5 * time.Second}
}

// playHazards plays a plan with each of some changes. None may need an exception.
func playHazards(t *testing.T, base plan, hazards map[string]func(*plan)) {
	for name, hazard := range hazards {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := base
			hazard(&p)
			playPlan(t, p).wantNoExceptions(t)
		})
	}
}

// playPlan plays the rollout of one plan with several seeds for its timing.
func playPlan(t *testing.T, p plan) *summary {
	return playSeeds(t, longtest.Runs(1, 6), func(uint64) plan { return p }, (*history).deployAndChange)
}
