package rollouts

import (
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

// ordinary returns a plan in which three members restart one by one on a LAN.
func ordinary() plan {
	return plan{
		program{store: delegateStore, labeled: true, bytes: 10_000},
		seeding{seeds: twoHosts},
		network{Link: lan},
		schedule{size: 3, Age: 40 * time.Second, rollouts: 1, strategy: replace, stop: leave, Down: time.Second, Pause: time.Second},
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
	for name, hazard := range hazards {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := ordinary()
			hazard(&p)
			if all := playPlan(t, p); len(all.exceptions) > 0 {
				t.Errorf("the plan needs exceptions: %v", all.exceptions)
			}
		})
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

// TestStrictBootstrapWaitsBehindFirewall has new hosts that are seeds themselves,
// but do not reach the old ones. The rollout must go on without the firewall.
func TestStrictBootstrapWaitsBehindFirewall(t *testing.T) {
	t.Parallel()
	for _, store := range []storeKind{delegateStore, clusterMap} {
		t.Run(string(store), func(t *testing.T) {
			t.Parallel()
			p := ordinary()
			p.store, p.strict, p.firewall = store, true, true
			p.strategy, p.width, p.newAddress, p.newName = surge, 2, true, true
			p.seeding = seeding{seeds: fromDNS, TTL: 5 * time.Second}
			if all := playPlan(t, p); len(all.exceptions) > 0 {
				t.Errorf("the plan needs exceptions: %v", all.exceptions)
			}
		})
	}
}

// playPlan plays the rollout of one plan with several seeds for its timing.
func playPlan(t *testing.T, p plan) *summary {
	return playSeeds(t, longtest.Pick(2, 10), func(uint64) plan { return p }, (*history).deployAndRoll)
}
