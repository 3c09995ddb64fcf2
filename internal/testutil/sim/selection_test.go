package sim

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/core/swim"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

const (
	zones       = 3
	zoneSize    = 20
	zoneBridges = 2 // nodes of each zone that also gossip with other zones
)

// zoneOf returns the zone of the node with the given name. bridge reports
// whether the node also gossips with other zones.
func zoneOf(name string) (zone int, bridge bool) {
	i, _ := strconv.Atoi(strings.TrimPrefix(name, "node-"))
	return i % zones, i/zones < zoneBridges
}

// selectZone selects the members of the node's zone. A bridge also selects the
// bridges of other zones. It prefers a random one of them: each gossip round
// includes this member.
func selectZone(n *Node) swim.Selection {
	var s swim.Selection
	var otherBridges []string
	ownZone, ownBridge := zoneOf(n.Name)
	for x := range n.machine.All {
		zone, bridge := zoneOf(x.Name)
		if zone == ownZone {
			s.Members = append(s.Members, x.Name)
		} else if ownBridge && bridge {
			s.Members = append(s.Members, x.Name)
			otherBridges = append(otherBridges, x.Name)
		}
	}
	if len(otherBridges) > 0 {
		s.Preferred = otherBridges[n.sim.userRand.IntN(len(otherBridges))]
	}
	return s
}

// startZones starts a cluster in three zones. selection becomes Options.Select.
func startZones(t *testing.T, selection func(*Node) swim.Selection) *Sim {
	t.Helper()
	s := New(Options{Seed: 1, Settings: LAN(), Network: lan(), Select: selection})
	s.Bootstrap(zones*zoneSize, time.Second)
	must(t, s.RunUntil(time.Second))
	for _, n := range s.nodes {
		zone, _ := zoneOf(n.Name)
		n.SetZone(zone)
	}
	must(t, s.RunUntil(30*time.Second))
	if !s.allKnowEachOther() {
		t.Fatal("not all nodes are members after 30 s")
	}
	return s
}

// update changes the metadata of one node. It returns the time until all
// nodes know the new metadata.
func (s *Sim) update(t *testing.T, n *Node, meta string) time.Duration {
	t.Helper()
	begun := s.now
	n.Update([]byte(meta))
	for s.now-begun < 30*time.Second {
		known := 0
		for _, other := range s.nodes {
			if x, ok := other.machine.Lookup(n.Name); ok && string(x.Meta) == meta {
				known++
			}
		}
		if known == len(s.nodes) {
			return s.now - begun
		}
		must(t, s.RunUntil(s.now+10*time.Millisecond))
	}
	t.Fatalf("not all nodes know the metadata of %s after 30 s", n.Name)
	return 0
}

// crossZoneShare returns the share of gossip, by bytes, that was sent to other
// zones.
func (s *Sim) crossZoneShare() float64 {
	var sum gossipTraffic
	for _, n := range s.nodes {
		sum.all += n.gossiped.all
		sum.crossZone += n.gossiped.crossZone
	}
	return float64(sum.crossZone) / float64(sum.all)
}

// TestSelectionKeepsGossipInZone checks that little gossip is sent between
// zones if most nodes select only members of their own zone. Updates must still
// reach all nodes.
func TestSelectionKeepsGossipInZone(t *testing.T) {
	longtest.Require(t)
	for _, c := range []struct {
		name               string
		selection          func(*Node) swim.Selection
		minShare, maxShare float64       // limits of the share of gossip between zones
		maxUpdateTime      time.Duration // maximum time until all nodes know an update
	}{
		{"all members", nil, 0.6, 0.7, time.Second}, // two thirds of the members are in other zones
		{"own zone and bridges", selectZone, 0.01, 0.1, 3 * time.Second},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := startZones(t, c.selection)
			for _, n := range s.nodes {
				n.gossiped = gossipTraffic{}
			}
			var longest, sum time.Duration
			for i, n := range s.nodes {
				d := s.update(t, n, fmt.Sprint("meta-", i))
				longest, sum = max(longest, d), sum+d
				must(t, s.RunUntil(s.now+2*time.Second))
			}
			share := s.crossZoneShare()
			t.Logf("%.1f %% of the gossip across zones; updates known to all after %v on average, %v at most",
				100*share, sum/time.Duration(len(s.nodes)), longest)
			if share < c.minShare || share > c.maxShare {
				t.Errorf("%.1f %% of the gossip across zones, want %.0f to %.0f", 100*share, 100*c.minShare, 100*c.maxShare)
			}
			if longest > c.maxUpdateTime {
				t.Errorf("an update took %v, want at most %v", longest, c.maxUpdateTime)
			}
		})
	}
}

// TestZoneReturnsWithSelection disconnects a zone until its members are
// declared dead. After the zone is connected again, all nodes must know each
// other, although most of them gossip only in their own zone.
func TestZoneReturnsWithSelection(t *testing.T) {
	for _, absence := range []time.Duration{20 * time.Second, 5 * time.Minute}[:longtest.Pick(1, 2)] {
		t.Run(absence.String(), func(t *testing.T) {
			s := startZones(t, selectZone)
			partition := func(side int) {
				for _, n := range s.nodes {
					if zone, _ := zoneOf(n.Name); zone == 2 {
						n.Partition(side)
					}
				}
			}
			partition(1)
			must(t, s.RunUntil(s.now+absence))
			if s.allKnowEachOther() {
				t.Fatal("the zone was not declared dead")
			}
			partition(0)
			begun := s.now
			for !s.allKnowEachOther() && s.now-begun < 2*time.Minute {
				must(t, s.RunUntil(s.now+100*time.Millisecond))
			}
			t.Logf("all nodes are members again after %v", s.now-begun)
			if !s.allKnowEachOther() {
				t.Error("the cluster is still split after 2 minutes")
			}
		})
	}
}
