package regions_test

import (
	"context"
	"fmt"
	"io"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist"
	shared "github.com/memberlist/memberlist/cluster"
	"github.com/memberlist/memberlist/discover"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/memberlisttest"
)

// sharing is a cluster whose members share a map.
type sharing struct {
	*cluster
	maps    map[*member]*shared.Map[string]
	arrived sync.Map // of *arrival, by key
}

// arrival is how many members have a value, and when the last one got it.
type arrival struct {
	written, last time.Time
	members       int
}

// startSharing starts 60 members in three regions, each of which is a zone.
func startSharing(t *testing.T) *sharing {
	c, transports := newCluster(threeRegions(60, byRegion))
	s := &sharing{cluster: c, maps: map[*member]*shared.Map[string]{}}
	for i, transport := range transports {
		conf := memberlist.DefaultLANConfig()
		conf.Name, conf.Transport, conf.LogOutput = name(i), transport, io.Discard
		conf.EnableCompression = false // it takes most of the time
		conf.Zone = byRegion(i)
		n := shared.New(conf, shared.Options{BootstrapTimeout: 2 * time.Second, Seeds: discover.Static(c.network.Addr(name(0)))})
		values := shared.OpenMap[string](n, "values")
		changes := values.Watch(t.Context())
		go func() {
			for change := range changes {
				s.note(change.Key)
			}
		}()
		if err := n.Start(context.Background()); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { n.Close() })
		m := &member{Memberlist: n.Memberlist()}
		c.members, s.maps[m] = append(c.members, m), values
	}
	time.Sleep(time.Minute)
	return s
}

func (s *sharing) note(key string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	a, _ := s.arrived.Load(key)
	a.(*arrival).members++
	a.(*arrival).last = time.Now()
}

// load makes random members write 600 values of 96 bytes, 20 per second.
func (s *sharing) load(t *testing.T) result {
	living := s.living()
	var values []*arrival
	s.bytes.Store(0)
	s.crossing.Store(0)
	for range 600 {
		key, a := fmt.Sprintf("%08x", s.rand.Uint64()), &arrival{written: time.Now()}
		s.arrived.Store(key, a)
		values = append(values, a)
		if err := s.maps[living[s.rand.IntN(len(living))]].Put(key, fmt.Sprintf("%96s", key)); err != nil {
			t.Fatal(err)
		}
		time.Sleep(50 * time.Millisecond)
	}
	time.Sleep(5 * time.Second)
	bytes, crossing := s.bytes.Load(), s.crossing.Load()
	time.Sleep(30 * time.Second) // for comparisons
	s.mu.Lock()
	defer s.mu.Unlock()
	r := result{bytes: bytes / int64(len(values)*len(living)), crossing: float64(crossing) / float64(bytes)}
	var times []time.Duration
	for _, a := range values {
		r.missing += len(living) - a.members
		times = append(times, a.last.Sub(a.written))
	}
	return r.withTimes(t, times)
}

// docs/measurements.md has the figures that this test logs.
func TestSharedDataInThreeRegions(t *testing.T) {
	longtest.Require(t)
	// Gossip without regard to zones sends this many bytes for each value and
	// member.
	const usual, whileFailing = 1359, 1491
	synctest.Test(t, func(t *testing.T) {
		s := startSharing(t)
		check := func(when string, bytes int64) {
			t.Log(when)
			s.wantCheapAndFast(t, s.load(t), bytes)
		}
		check("with zones:", usual)
		s.killThird()
		t.Log("from the moment at which a third of each zone is killed:")
		// A copy for a zone can go to a killed member that is still listed. The
		// next gossip round makes up for it.
		s.wantWithin(t, s.load(t), whileFailing, 2*longestDelay+memberlist.DefaultLANConfig().GossipInterval)
		check("a minute after the kill:", usual)
		s.eachLink(cutOuterRegions)
		check("while two regions are cut off from each other:", usual)
		s.eachLink(func(int, int, *memberlisttest.Conditions) {})
		check("after that cut:", usual)
	})
}
