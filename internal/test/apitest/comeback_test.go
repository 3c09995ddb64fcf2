package apitest

import (
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/internal/testutil/nodetest"
	"github.com/memberlist/memberlist/internal/testutil/testbed"
	"github.com/memberlist/memberlist/memberlisttest"
)

// startWithApp starts a node with the default timers, and joins the seeds.
func startWithApp(t *testing.T, network *memberlisttest.Network, name string, app *nodetest.App, seeds ...string) *memberlist.Memberlist {
	t.Helper()
	conf := memberlist.DefaultLANConfig()
	conf.Name, conf.Transport, conf.LogOutput = name, network.Transport(name), io.Discard
	conf.Delegate, conf.Events = app, app
	list, err := memberlist.Create(conf)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { list.Shutdown() })
	for _, seed := range seeds {
		if _, err := list.Join([]string{network.Addr(seed)}); err != nil {
			t.Fatal(err)
		}
	}
	return list
}

func TestNodeLearnsOfEachDeath(t *testing.T) {
	longtest.Require(t)
	unplug := func(n *memberlisttest.Network) { n.Partition([]string{"e"}) }
	stall := func(n *memberlisttest.Network) { n.Pause("e") }
	for name, c := range map[string]struct {
		fault  func(*memberlisttest.Network)
		lasts  time.Duration
		deaths int
	}{
		"short outage": {unplug, 3 * time.Second, 0},
		"outage":       {unplug, 22 * time.Second, 1},
		"long outage":  {unplug, 2 * time.Minute, 1},
		"short stall":  {stall, 3 * time.Second, 0},
		"stall":        {stall, 22 * time.Second, 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			network, app := testbed.Network(t), new(nodetest.App)
			network.SetAll(memberlisttest.Conditions{Latency: time.Millisecond})
			for _, other := range []string{"a", "b", "c", "d"} {
				startWithApp(t, network, other, new(nodetest.App), "a")
			}
			startWithApp(t, network, "e", app, "a")
			time.Sleep(5 * time.Second)
			for round := range 2 {
				app.Reset()
				c.fault(network)
				time.Sleep(c.lasts)
				network.Heal()
				network.Resume("e")
				time.Sleep(40 * time.Second)
				if got := strings.Count(app.RecordedCalls(), "NotifyUpdate e"); got != c.deaths {
					t.Errorf("%s, round %d: %d events, want %d", name, round, got, c.deaths)
				}
			}
		})
	}
}

func TestRestartIsNoComeback(t *testing.T) {
	for _, down := range []time.Duration{2 * time.Second, time.Minute} {
		synctest.Test(t, func(t *testing.T) {
			network, app := testbed.Network(t), new(nodetest.App)
			for _, name := range []string{"a", "b", "c"} {
				startWithApp(t, network, name, new(nodetest.App), "a")
			}
			time.Sleep(5 * time.Second)
			network.Crash("c")
			time.Sleep(down)
			startWithApp(t, network, "c", app, "a")
			time.Sleep(20 * time.Second)
			if calls := app.RecordedCalls("NotifyUpdate"); calls != "" {
				t.Errorf("restart after %v: %s", down, calls)
			}
		})
	}
}
