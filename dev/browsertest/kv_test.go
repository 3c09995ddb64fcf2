package browsertest

import (
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/memberlist/memberlist/cluster"
	"github.com/memberlist/memberlist/discover"
	"github.com/memberlist/memberlist/internal/testutil/testbed"
	"github.com/memberlist/memberlist/status"
)

// The page says which voter may be restarted, also on a phone, and with any names.
func TestPageOfKV(t *testing.T) {
	t.Parallel()
	network := testbed.Network(t)
	voters := []string{"web-1", "web-2", "<img/src=x>" + strings.Repeat("w", 50)}
	var nodes []*cluster.Node
	for _, name := range voters {
		conf := network.Config(name)
		conf.SuspicionMult, conf.ProbeTimeout = suspicionMult, conf.ProbeInterval/2
		node := cluster.New(conf, cluster.Options{Seeds: discover.Static(network.Addr("web-1"))})
		t.Cleanup(func() { node.Close() })
		cluster.OpenKV[string](node, maliciousText, cluster.KVOptions{Voters: voters, AllowInMemory: true, Lease: time.Second})
		cluster.OpenKV[string](node, "cache", cluster.KVOptions{AllowSplitBrain: true})
		if err := node.Start(t.Context()); err != nil {
			t.Fatal(err)
		}
		nodes = append(nodes, node)
	}
	b := open(t, serve(t, status.Handler(nodes[0].Memberlist())))
	b.awaitText("#kvs", "Any one voter may be restarted now.")
	b.awaitText("#kvs", "It has no voters.")
	b.screenshot("kv", 1180, 1000, "light")
	_ = nodes[1].Close()
	b.awaitText("#kvs", "Only web-2 may be restarted now.")
	b.awaitText("#kvs", `do not restart: no majority is ready without "web-2" (absent)`)
	b.check(chromedp.Run(b.ctx, chromedp.EmulateViewport(375, 800)))
	const fits = "[...$('kvs').querySelectorAll('*')].every(e => e.getBoundingClientRect().right <= 375)"
	if got := b.eval("[" + fits + ", document.images.length, $('shards').children.length].join()"); got != "true,0,0" {
		t.Errorf("the cards fit, the images, and the cards of shards: %s", got)
	}
	b.screenshot("kv-phone", 375, 1500, "dark")
	b.wantNoErrors()
}
