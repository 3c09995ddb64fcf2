package apitest

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/internal/testutil/nodetest"
	"github.com/memberlist/memberlist/memberlisttest"
)

// startGossiper starts a member whose queue has no settings.
func (s *virtualCluster) startGossiper(name string, tweak func(*memberlist.Config)) *gossiper {
	g := &gossiper{forwards: true, copies: make(map[uint32]int)}
	g.node = s.start(name, tweak, func(c *memberlist.Config) { c.Delegate, c.EnableCompression = g, false })
	return g
}

// With the default rate, gossip delivers less than half of the burst.
func TestBurstFitsASlowLink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		count := longtest.Pick(300, 1000)
		cluster := newVirtualCluster(t)
		var all []*gossiper
		var events nodetest.EventRecorder
		for name := range strings.SplitSeq("abcdefghi", "") {
			all = append(all, cluster.startGossiper(name, func(c *memberlist.Config) { c.BroadcastRate, c.Events = 80<<10, &events }))
			cluster.SetLine(name, memberlisttest.Line{Up: memberlisttest.Mbit, Down: memberlisttest.Mbit})
		}
		time.Sleep(3 * time.Second)
		for number := range count {
			all[0].write(number, 145)
		}
		time.Sleep(15 * time.Second)
		for i, g := range all {
			if got, _ := g.received(); got < count*97/100 {
				t.Errorf("member %d has %d of %d broadcasts", i, got, count)
			}
		}
		if strings.Contains(events.String(), "dead") {
			t.Errorf("a member was declared dead: %s", &events)
		}
	})
}

// The packets of one member are lost. That looks alike with a firewall and with a
// congested link, so the node's own traffic decides what it names first.
func TestLostPacketsNameBroadcastRateOnlyUnderLoad(t *testing.T) {
	for perSecond, want := range map[int]bool{2: false, 50: true} {
		t.Run(fmt.Sprint(perSecond, " writes per second"), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cluster := newVirtualCluster(t)
				var log nodetest.SafeBuffer
				a := cluster.startGossiper("a", func(c *memberlist.Config) { c.Slog, c.Logger, c.LogOutput = nil, nil, &log })
				cluster.startGossiper("b", func(*memberlist.Config) {})
				time.Sleep(3 * time.Second)
				writeAtRate([]*gossiper{a}, 3*perSecond, perSecond, 800)
				cluster.SetAll(memberlisttest.Conditions{NoUDP: true})
				time.Sleep(8 * time.Second)

				problems := a.node.Problems()
				i := slices.IndexFunc(problems, func(p memberlist.Problem) bool { return p.Code == string(memberlist.CodeUDPBlocked) })
				if i < 0 {
					t.Fatalf("the problems are %v", problems)
				}
				explained := a.node.Explain("b")
				a.node.Shutdown() // flushes the log
				for _, text := range []string{problems[i].Text, explained, log.String()} {
					if strings.Contains(text, "Config.BroadcastRate") != want || want && strings.Contains(text, "is UDP blocked") {
						t.Errorf("the text is %q; want the field in it: %v", text, want)
					}
				}
			})
		})
	}
}
