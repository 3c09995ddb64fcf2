package cluster_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/cluster"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/memberlisttest"
)

// TestHistoriesOfLateMaps plays random histories in which members open maps at their
// first request, while one member at a time is replaced or cut off, workers vanish, and
// zones are lost. The model must explain each read, and a process that opens a map knows
// all its confirmed changes. In the end, each member can open a new map.
func TestHistoriesOfLateMaps(t *testing.T) {
	t.Parallel()
	longtest.ForEachSeed(t, longtest.Runs(1, 100), func(t *testing.T, seed uint64) {
		withSite(t, func(_ *testing.T, s *site) { newLateHistory(s, seed).play() })
	})
}

const (
	lateSteps   = 100
	lateTenants = 12
)

var lateKeys = []string{"k1", "k2"}

// lateHistory is a site with its model, in which a key begins with its tenant.
type lateHistory struct {
	*site
	r         *rand.Rand
	model     model
	confirmed knowledge
	processes map[*cluster.Node]*lateProcess
	cutOff    string    // the member that is, or ""
	failedAt  time.Time // when a member has last failed for good
	lostDirs  []string  // those with a data directory that are not removed yet
	zones     map[string]string
	zoneCount int
	hostCount int
	log       []string
}

// lateProcess is what the model knows about a process.
type lateProcess struct {
	has    knowledge
	own    []*change
	opened map[string]bool // by tenant
}

func newLateHistory(s *site, seed uint64) *lateHistory {
	h := &lateHistory{
		site: s, r: rand.New(rand.NewPCG(seed, 0)), model: model{changes: make(map[string][]*change)},
		confirmed: knowledge{}, processes: make(map[*cluster.Node]*lateProcess), zones: make(map[string]string),
	}
	h.zoneCount = 1 + h.r.IntN(3)
	s.configure = func(conf *memberlist.Config) { conf.Zone = h.zones[conf.Name] }
	// None, about half or all of the hosts have a data directory, but no worker.
	lacksDir, share := make(map[string]bool), h.r.IntN(3)
	s.opts.Dir, s.hasNoDir = "/data", func(name string) bool {
		if _, ok := lacksDir[name]; !ok {
			lacksDir[name] = strings.HasPrefix(name, "worker") || h.r.IntN(2) >= share
		}
		return lacksDir[name]
	}
	if h.r.IntN(3) == 0 {
		s.prepare = openTooMany
	}
	for range 3 + h.r.IntN(3) {
		h.addHost()
	}
	if h.r.IntN(2) == 0 {
		s.net.SetAll(memberlisttest.Conditions{Latency: time.Millisecond, Jitter: 10 * time.Millisecond, Loss: 0.05, Duplicate: 0.02})
	}
	return h
}

func (h *lateHistory) logf(format string, args ...any) {
	h.log = append(h.log, time.Now().Format("04:05.000 ")+fmt.Sprintf(format, args...))
}

func (h *lateHistory) check(name string, err error) {
	if err != nil {
		h.t.Fatalf("%s: %v\n%s", name, err, strings.Join(h.log, "\n"))
	}
}

func (h *lateHistory) addHost() string { return h.add("n") }

func (h *lateHistory) add(role string) (name string) {
	h.hostCount++
	name = fmt.Sprint(role, h.hostCount)
	h.zones[name] = fmt.Sprint("zone", h.r.IntN(h.zoneCount))
	h.logf("%s: starts in %s; it has a data directory: %v", name, h.zones[name], !h.hasNoDir(name))
	h.start(name)
	return name
}

func (h *lateHistory) process(name string) *lateProcess {
	node := h.nodes[name]
	if h.processes[node] == nil {
		h.processes[node] = &lateProcess{has: knowledge{}, opened: make(map[string]bool)}
	}
	return h.processes[node]
}

func (h *lateHistory) play() {
	for range lateSteps {
		name := h.names()[h.r.IntN(len(h.nodes))]
		switch n := h.r.IntN(100); {
		case n < 86:
			h.randomRequest(name)
		case h.cutOff != "":
			h.heal()
		case n < 87:
			h.runWorkers()
		case n < 88:
			h.loseZone(h.zones[name])
		case n < 90:
			h.logf("%s: cut off", name)
			h.cutOff = name
			h.net.Partition([]string{name})
			time.Sleep(time.Duration(h.r.IntN(2)) * time.Minute)
		default:
			h.replace(name)
		}
	}
	h.heal()
	h.checkPlacement()
	for _, name := range h.lostDirs {
		_ = h.nodes[h.names()[0]].Memberlist().ForceRemove(name) // it may be forgotten
	}
	h.lostDirs = nil
	time.Sleep(time.Until(h.failedAt.Add(giveUpTime)))
	reader := h.addHost()
	for _, name := range h.names() {
		h.check(name, h.open(name, "new on "+name).Put("n", 1))
	}
	for i := range lateTenants {
		for _, key := range lateKeys {
			if _, ok := h.read(reader, tenant(i), key); !ok {
				h.check(reader, cluster.ErrNotLoaded)
			}
		}
	}
}

// giveUpTime is how long a member without a data directory may block maps.
const giveUpTime = 6 * time.Minute

func (h *lateHistory) randomRequest(name string) {
	h.request(name, tenant(h.r.IntN(lateTenants)), lateKeys[h.r.IntN(len(lateKeys))])
}

// runWorkers lets more workers lose their hosts than there are members, one at a time.
func (h *lateHistory) runWorkers() {
	for range len(h.nodes) + 1 {
		name := h.add("worker")
		h.randomRequest(name)
		h.logf("%s: is lost", name)
		h.lose(name)
		h.noteFailure(name)
	}
}

// loseZone replaces the hosts of a zone, unless they are the majority.
func (h *lateHistory) loseZone(zone string) {
	lost := slices.DeleteFunc(h.names(), func(name string) bool { return h.zones[name] != zone })
	if 2*len(lost) > len(h.nodes) {
		return
	}
	time.Sleep(time.Minute) // Sync does not wait for another zone
	h.checkPlacement()
	h.logf("%v are lost with %s", lost, zone)
	h.loseTogether(lost...)
	for _, name := range lost {
		h.noteFailure(name)
		h.addHost()
	}
}

// noteFailure records that a member has failed for good.
func (h *lateHistory) noteFailure(name string) {
	h.failedAt = time.Now()
	if !h.hasNoDir(name) {
		h.lostDirs = append(h.lostDirs, name)
	}
}

// checkPlacement demands of each replica that another one is in another zone, and that
// another one has a data directory if it has one, as far as the members allow.
func (h *lateHistory) checkPlacement() {
	for i := range lateTenants {
		holders := h.holders(tenant(i))
		for _, name := range holders {
			for what, survives := range map[string]func(string) bool{
				"in another zone":       func(other string) bool { return h.zones[other] != h.zones[name] },
				"with a data directory": func(other string) bool { return other != name && !h.hasNoDir(name) && !h.hasNoDir(other) },
			} {
				if slices.ContainsFunc(h.names(), survives) && !slices.ContainsFunc(holders, survives) {
					h.check(name, fmt.Errorf("%s is on %v, but on no other member %s", tenant(i), holders, what))
				}
			}
		}
	}
}

func (h *lateHistory) heal() {
	h.logf("the network heals")
	h.net.Heal()
	h.cutOff = ""
	time.Sleep(time.Minute)
}

// replace ends a member, and starts it again, or another host in its place.
func (h *lateHistory) replace(name string) {
	how := h.r.IntN(5)
	h.logf("%s: %s", name, [...]string{"restarts", "moves", "crashes", "crashes, and moves", "is lost"}[how])
	switch how {
	case 0, 1:
		p := h.process(name)
		h.close(name)
		h.confirm(p)
	case 2, 3:
		h.kill(name)
	default:
		h.lose(name)
	}
	if how > 2 {
		h.noteFailure(name)
	}
	if how == 0 || how == 2 {
		h.start(name)
	} else {
		h.addHost()
	}
}

// read checks the value of a key. ok is false if the map is not loaded.
func (h *lateHistory) read(name, tenant, key string) (value string, ok bool) {
	value, _, err := cluster.OpenMap[string](h.nodes[name], tenant).Lookup(key)
	h.logf("%s: Lookup(%s/%s) returns %.5q, %v", name, tenant, key, value, err)
	if errors.Is(err, cluster.ErrNotLoaded) && h.mayLackHolders() {
		h.expectConfirmed(name, tenant)
		return "", false
	}
	h.check(name, err)
	h.observe(name, tenant, key, value)
	return value, true
}

// mayLackHolders reports whether members may be waiting for one that is gone.
func (h *lateHistory) mayLackHolders() bool {
	return h.cutOff != "" || len(h.lostDirs) > 0 || time.Since(h.failedAt) < giveUpTime
}

// observe checks a value that a call has seen in a loaded map.
func (h *lateHistory) observe(name, tenant, key, value string) {
	p := h.process(name)
	if !p.opened[tenant] {
		h.expectConfirmed(name, tenant)
	}
	h.check(name, h.model.observe(tenant+"/"+key, value, p.has))
}

// expectConfirmed demands the changes that are confirmed so far from each later value
// of a map. It is called at the first call on the map, and at each ErrNotLoaded. The
// load then goes on without a call, and may end long before the next one.
func (h *lateHistory) expectConfirmed(name, tenant string) {
	p := h.process(name)
	p.opened[tenant] = true
	for c := range h.confirmed {
		if strings.HasPrefix(c.key, tenant+"/") {
			p.has.add(c, time.Now())
		}
	}
}

// request reads or changes a key, and usually calls Sync after a change.
func (h *lateHistory) request(name, tenant, key string) {
	time.Sleep(5 * justAbove)
	m, p := cluster.OpenMap[string](h.nodes[name], tenant), h.process(name)
	c := &change{id: h.model.count, key: tenant + "/" + key}
	shown, ok, err := "", true, error(nil)
	switch h.r.IntN(4) {
	case 0:
		h.read(name, tenant, key)
		return
	case 1:
		if shown, ok = h.read(name, tenant, key); !ok {
			return
		}
		err = m.Delete(key)
	default:
		c.value = fmt.Sprint("v", c.id, strings.Repeat(" ", 2000*h.r.IntN(2)))
		err = m.Update(key, func(old string, _ bool) (string, error) {
			shown = old
			h.observe(name, tenant, key, old)
			return c.value, nil
		})
	}
	h.logf("%s: %v changes %s from %.5q to %.5q: %v", name, c, c.key, shown, c.value, err)
	if errors.Is(err, cluster.ErrNotLoaded) && h.mayLackHolders() {
		h.expectConfirmed(name, tenant)
		return
	}
	h.check(name, err)
	c.clock, p.own = time.Now(), append(p.own, c)
	h.model.count++
	h.model.record(c, p.has, shown)
	if h.r.IntN(4) > 0 {
		h.syncChanges(name)
	}
}

// syncChanges calls Sync, which must fail if and only if the member is cut off.
func (h *lateHistory) syncChanges(name string) {
	err := h.sync(name)
	h.logf("%s: Sync returns %v", name, err)
	switch {
	case name != h.cutOff:
		h.check(name, err)
		h.confirm(h.process(name))
	case err == nil:
		h.check(name, errors.New("it is cut off, but Sync returns nil"))
	}
}

func (h *lateHistory) confirm(p *lateProcess) {
	for _, c := range p.own {
		h.confirmed.add(c, time.Now())
	}
}
