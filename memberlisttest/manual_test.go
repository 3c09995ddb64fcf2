package memberlisttest_test

// docs/testing.md shows the first test of this file, and links to the second.

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/cluster"
	"github.com/memberlist/memberlist/discover"
	"github.com/memberlist/memberlist/internal/testutil/textfile"
	"github.com/memberlist/memberlist/memberlisttest"
)

func TestPageShowsThisCode(t *testing.T) {
	source, sourceErr := textfile.Read("manual_test.go")
	page, pageErr := textfile.Read("../docs/testing.md")
	if err := errors.Join(sourceErr, pageErr); err != nil {
		t.Fatal(err)
	}
	for _, block := range strings.Split(string(page), "```go\n")[1:] {
		if code, _, _ := strings.Cut(block, "```"); !strings.Contains(string(source), code) {
			t.Errorf("this code of the page is not in this file:\n%s", code)
		}
	}
}

func TestPartitionHeals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := memberlisttest.NewNetwork(t)
		start := func(name string) *memberlist.Memberlist {
			conf := network.Config(name) // short timers; logs to t
			list, err := memberlist.Create(conf)
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { list.Shutdown() })
			if _, err := list.Join([]string{network.Addr("a")}); err != nil {
				t.Fatal(err)
			}
			return list
		}
		start("a")
		start("b")
		c := start("c")

		network.Partition([]string{"a", "b"}, []string{"c"})
		time.Sleep(time.Minute) // virtual time
		if n := c.NumMembers(); n != 1 {
			t.Errorf("alone, c sees %d members", n)
		}
		network.Heal()
		time.Sleep(10 * time.Second) // until the nodes reconnect
		if n := c.NumMembers(); n != 3 {
			t.Errorf("together again, c sees %d members", n)
		}
	})
}

func TestWriteSurvivesCrash(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := memberlisttest.NewNetwork(t)
		network.SetAll(memberlisttest.Conditions{Latency: 20 * time.Millisecond, Bandwidth: 2 * memberlisttest.Mbit})
		start := func(name string) (*cluster.Node, *cluster.Map[int]) {
			conf := memberlist.DefaultLANConfig() // your production timers
			conf.Name, conf.Transport, conf.LogOutput = name, network.Transport(name), t.Output()
			node := cluster.New(conf, cluster.Options{Seeds: discover.Static(network.Addr("a"))})
			t.Cleanup(func() { node.Close() })
			prices := cluster.OpenMap[int](node, "prices")
			if err := node.Start(t.Context()); err != nil {
				t.Fatal(err)
			}
			return node, prices
		}
		_, pricesOnA := start("a")
		b, pricesOnB := start("b")

		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		if err := errors.Join(pricesOnB.Put("tea", 250), b.Sync(ctx)); err != nil {
			t.Fatal(err)
		}
		network.Crash("b")
		if price, _ := pricesOnA.Get("tea"); price != 250 {
			t.Errorf("after the crash, tea costs %d", price)
		}
	})
}
