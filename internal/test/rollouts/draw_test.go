package rollouts

// This file draws random plans. The weights are percentages, and favor what is
// usual in production.

import (
	"math/rand/v2"
	"time"

	"github.com/memberlist/memberlist/internal/testutil/testbed"
)

const ms = time.Millisecond

// drawPlan returns the plan of a seed. If the processes wait for their seeds, some new
// hosts are behind a firewall. If they are strict, all members have seeds.
func drawPlan(seed uint64, store storeKind, b bootstrap) plan {
	r := rand.New(rand.NewPCG(seed, 1))
	p := plan{program: drawProgram(r, store), network: drawNetwork(r), schedule: drawSchedule(r)}
	p.Preset = testbed.DrawPreset(seed)
	p.seeding = drawSeeding(r, p.newAddress)
	p.bootstrap = b
	p.firewall = p.waitsForSeeds() && p.newAddress && chance(r, 25)
	if p.strict && p.seeds == firstHost {
		p.seeds = twoHosts
	}
	drawChange(r, &p)
	p.company = drawCompany(r, p.seeds)
	p.naming = drawNaming(r, p.seeds)
	p.firstStart = drawFirstStart(r, p)
	p.Sidecar = pick(r, odds[time.Duration]{{0, 85}, {3 * time.Second, 3}, {15 * time.Second, 9}, {70 * time.Second, 3}})
	if (p.seeds == allHosts || p.seeds == twoHosts) && chance(r, 8) {
		p.spares = 28
	}
	return p
}

// drawChange draws what happens to the cluster, and adapts the plan to that.
func drawChange(r *rand.Rand, p *plan) {
	p.change = pick(r, odds[change]{{roll, 70}, {restart, 15}, {shrink, 15}})
	switch {
	case p.change == restart && p.seeds == twoHosts: // the seeds must run again
		p.newAddress = false
	case p.change == shrink && (p.store == clusterMap || p.onlyJoins): // no handover saves their writes
		p.change = roll
	}
}

func drawCompany(r *rand.Rand, seeds seedKind) company {
	c := company{visitors: chance(r, 20)}
	if seeds != atStart && chance(r, 40) { // with atStart, they could be the only seeds
		c.others = 1 + r.IntN(3)
		c.role = pick(r, odds[role]{{gateway, 55}, {monitor, 45}})
		c.areSeeds, c.survive = seeds != firstHost && chance(r, 60), chance(r, 50)
	}
	return c
}

func drawNaming(r *rand.Rand, seeds seedKind) (n naming) {
	n.byName = (seeds == allHosts || seeds == twoHosts || seeds == firstHost) && chance(r, 50)
	if n.byName {
		n.debian = chance(r, 30)
		n.Late = pick(r, odds[time.Duration]{{0, 65}, {3 * time.Second, 25}, {20 * time.Second, 10}})
	}
	if n.byName || seeds == fromDNS {
		n.ipv6 = pick(r, odds[reach]{{"", 60}, {routed, 15}, {unrouted, 15}, {dropped, 10}})
	}
	return n
}

func drawFirstStart(r *rand.Rand, p plan) firstStart {
	s := firstStart{Spread: pick(r, odds[time.Duration]{{200 * ms, 60}, {5 * time.Second, 25}, {40 * time.Second, 15}})}
	switch n := r.IntN(100); {
	case n < 20:
		s.Partition = pick(r, odds[time.Duration]{{4 * time.Second, 50}, {20 * time.Second, 25}, {90 * time.Second, 25}})
		s.PartitionAt = pick(r, odds[time.Duration]{{0, 25}, {time.Second, 25}, {9 * time.Second, 50}})
	case n < 30:
		s.disk = p.store == delegateStore
	case n < 40: // the first member must see that no process runs on the other hosts
		s.inSequence = p.Late == 0 && (p.ipv6 == "" || p.ipv6 == routed)
	}
	return s
}

func drawProgram(r *rand.Rand, store storeKind) program {
	p := program{
		store:      store,
		labeled:    chance(r, 75),
		bytes:      pick(r, odds[int]{{10, 35}, {10_000, 25}, {200_000, 22}, {1_000_000, 13}, {4_000_000, 5}}),
		noPushPull: chance(r, 5),
	}
	if store == clusterMap {
		p.bytes = min(p.bytes, 200_000) // they are one value
		return p
	}
	p.joinLoop, p.onlyJoins, p.nilIfEmpty = chance(r, 30), chance(r, 5), chance(r, 30)
	p.Encoding = pick(r, odds[time.Duration]{{0, 55}, {20 * ms, 25}, {300 * ms, 20}})
	return p
}

func drawNetwork(r *rand.Rand) network {
	return network{
		Link:       pick(r, odds[link]{{lan, 75}, {tenMbit, 18}, {oneMbit, 7}}),
		loss:       pick(r, odds[float64]{{0, 80}, {0.05, 20}}),
		goneSilent: chance(r, 60),
	}
}

func drawSchedule(r *rand.Rand) schedule {
	s := schedule{
		size:       pick(r, odds[int]{{2, 20}, {3, 35}, {4, 8}, {5, 20}, {6, 4}, {7, 6}, {9, 7}}),
		Age:        pick(r, odds[time.Duration]{{5 * time.Second, 25}, {40 * time.Second, 55}, {6 * time.Minute, 20}}),
		writes:     pick(r, odds[int]{{0, 25}, {2, 60}, {10, 15}}),
		rollouts:   pick(r, odds[int]{{1, 70}, {2, 20}, {3, 10}}),
		strategy:   pick(r, odds[strategy]{{replace, 60}, {surge, 25}, {grow, 15}}),
		width:      pick(r, odds[int]{{1, 50}, {2, 30}, {3, 20}}),
		reverse:    chance(r, 50),
		stop:       pick(r, odds[exit]{{leave, 55}, {shutdown, 25}, {crash, 20}}),
		Down:       pick(r, odds[time.Duration]{{0, 15}, {100 * ms, 20}, {time.Second, 25}, {3 * time.Second, 20}, {5 * time.Second, 10}, {10 * time.Second, 10}}),
		Pause:      pick(r, odds[time.Duration]{{0, 35}, {time.Second, 35}, {5 * time.Second, 30}}),
		senderExit: pick(r, odds[exit]{{"", 88}, {leave, 6}, {crash, 6}}),
	}
	switch {
	case s.strategy == surge: // the old process still has its name and address
		s.newAddress, s.newName = true, true
	case chance(r, 40):
		s.newAddress, s.newName = true, chance(r, 40)
	default:
		s.newName = chance(r, 15)
	}
	return s
}

func drawSeeding(r *rand.Rand, newAddress bool) seeding {
	kinds := odds[seedKind]{{allHosts, 35}, {twoHosts, 30}, {firstHost, 15}, {fromAPI, 10}, {fromDNS, 10}}
	if newAddress {
		kinds = odds[seedKind]{{fromDNS, 55}, {fromAPI, 28}, {atStart, 13}, {twoHosts, 4}}
	}
	s := seeding{seeds: pick(r, kinds)}
	switch s.seeds {
	case fromAPI:
		s.Lookup = pick(r, odds[time.Duration]{{50 * ms, 40}, {300 * ms, 35}, {3 * time.Second, 25}})
	case fromDNS:
		s.TTL = pick(r, odds[time.Duration]{{5 * time.Second, 45}, {30 * time.Second, 55}})
		s.Outage = pick(r, odds[time.Duration]{{0, 90}, {15 * time.Second, 10}})
	}
	return s
}

// odds are choices whose percentages add up to 100.
type odds[T any] []struct {
	value   T
	percent int
}

func pick[T any](r *rand.Rand, choices odds[T]) T {
	rest := r.IntN(100)
	for _, choice := range choices {
		if rest < choice.percent {
			return choice.value
		}
		rest -= choice.percent
	}
	panic("the percentages add up to less than 100")
}

func chance(r *rand.Rand, percent int) bool { return r.IntN(100) < percent }

// upTo returns a time from 0 to d.
func upTo(r *rand.Rand, d time.Duration) time.Duration { return time.Duration(r.Int64N(int64(d) + 1)) }

// about returns a time from half of d to d.
func about(r *rand.Rand, d time.Duration) time.Duration { return d - upTo(r, d/2) }
