package upgradetest

import (
	"fmt"
	"os"
	"strconv"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

// TestShardsAndLateMapsUpgradeAndBack replaces the members one by one by the current
// version, and then by the release. Meanwhile they count in shards, and fill maps that
// only one of them opens, after its start. With folders, the whole cluster then stops,
// and starts with the other version. No acknowledged change may be lost.
func TestShardsAndLateMapsUpgradeAndBack(t *testing.T) {
	longtest.Require(t)
	t.Parallel()
	old, current := buildBoth(t, testdata+"/member")
	for _, mode := range []struct{ hasFolders, kills bool }{{true, true}, {true, false}, {false, false}} {
		t.Run(fmt.Sprintf("folders %v, kills %v", mode.hasFolders, mode.kills), func(t *testing.T) {
			t.Parallel()
			c := &cluster{t: t, kills: mode.kills, members: make(map[string]*member)}
			c.env = []string{"MEMBER_SHARDS=1", fmt.Sprintf(`MEMBER_CONFIG={"Label": "%d %v"}`, os.Getpid(), mode)}
			if mode.hasFolders {
				c.dir = t.TempDir()
			}
			l := &ledger{cluster: c, plans: make(map[string]string)}
			for _, name := range names {
				c.start(old, name)
			}
			l.awaitCounters()
			l.rollOut(current)
			l.rollOut(old)
			if mode.hasFolders && !mode.kills {
				l.restartAll(current)
				l.restartAll(old)
			}
			l.verifyPlans()
			t.Logf("%d late maps, and the counters %v", len(l.plans), l.counters)
		})
	}
}

// ledger knows what the members have acknowledged. cluster.mu guards its fields.
type ledger struct {
	*cluster
	counters [12]counter
	turn     int               // selects the next counter
	plans    map[string]string // by tenant
}

type counter struct {
	acknowledged int
	calls        int // even one that has failed may count, and at any later time
}

// rollOut replaces the members one by one, while the others count.
func (l *ledger) rollOut(program string) {
	for _, name := range names {
		l.signTenants()
		repeatDuring(l.count, func() {
			l.stop(name)
			l.signTenants()
			l.start(program, name)
		})
		l.awaitCounters()
	}
}

// restartAll stops the members one by one, and starts them in the same order. So the
// first one has old counters, on which its shards must not run.
func (l *ledger) restartAll(program string) {
	for _, name := range names {
		l.signTenants()
		l.awaitCounters()
		l.stop(name)
	}
	for _, name := range names {
		l.start(program, name)
		for range l.counters {
			l.count()
		}
	}
	l.awaitCounters()
}

// count lets each member increment a counter.
func (l *ledger) count() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, m := range l.members {
		l.turn++
		l.increment(m, l.turn%len(l.counters))
	}
}

// increment checks the count that a member gets, and returns the error of its call.
func (l *ledger) increment(m *member, key int) (failure string) {
	c, answer := &l.counters[key], m.do("add", strconv.Itoa(key))
	c.calls++
	count, err := strconv.Atoi(answer["count"])
	if err != nil {
		return fmt.Sprint(answer)
	}
	if count <= c.acknowledged || count > c.calls {
		l.t.Errorf("%s counts %d for the key %d, after %+v", m.name, count, key, *c)
	}
	c.acknowledged = count
	return ""
}

// awaitCounters waits until each member has incremented each counter.
func (l *ledger) awaitCounters() {
	begun := time.Now()
	for _, m := range l.members {
		for key := 0; key < len(l.counters); {
			if failure := l.increment(m, key); failure == "" {
				key++
			} else if l.t.Failed() || time.Since(begun) > patience {
				l.t.Fatalf("%s cannot count the key %d: %s", m.name, key, failure)
			}
		}
	}
}

// signTenants lets each member fill a new late map.
func (l *ledger) signTenants() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for name, m := range l.members {
		tenant := fmt.Sprint("tenant", len(l.plans))
		if m.do("sign", tenant, name)["error"] == "" {
			l.plans[tenant] = name
		}
	}
}

// verifyPlans checks the first read of each late map on each member. No member reads
// them earlier, because that would add replicas.
func (l *ledger) verifyPlans() {
	if len(l.plans) < 2*len(names) {
		l.t.Errorf("only %d late maps were written", len(l.plans))
	}
	for name, m := range l.members {
		for tenant, want := range l.plans {
			if got := m.do("plan", tenant)["plan"]; got != want {
				l.t.Errorf("%s reads the plan %q for %s, want %q", name, got, tenant, want)
			}
		}
	}
}
