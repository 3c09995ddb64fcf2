package cluster_test

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/cluster"
	"github.com/memberlist/memberlist/internal/core/join"
)

// Four members start within a second. Their source lists each of them 4.7 s
// after its start, when its shards are about to start.
func TestLateSeeds(t *testing.T) {
	t.Parallel()
	const members, gap, lag = 4, 200 * time.Millisecond, 4700 * time.Millisecond
	withFleet(t, 0, 16, func(t *testing.T, f *fleet) {
		begun := time.Now()
		seeds := func(context.Context) (addrs []string, err error) {
			for i := range members {
				if time.Since(begun) >= lag+time.Duration(i)*gap {
					addrs = append(addrs, f.net.Addr(fmt.Sprint("n", i)))
				}
			}
			return addrs, nil
		}
		var starts sync.WaitGroup
		for i := range members {
			starts.Go(func() { f.start(fmt.Sprint("n", i), cluster.Options{Seeds: seeds}) })
			time.Sleep(gap)
		}
		starts.Wait()
		time.Sleep(20 * time.Second)
		f.wantOnce()
	})
}

// One seed is the host name of a member, and one has never existed.
func TestIdleLookoutsRarelyResolveSeeds(t *testing.T) {
	t.Parallel()
	withFleet(t, 0, 16, func(t *testing.T, f *fleet) {
		var lookups atomic.Int64
		first := netip.MustParseAddrPort(f.net.Addr("n0"))
		seeds := func(context.Context) ([]string, error) {
			return []string{fmt.Sprint("first:", first.Port()), "unknown"}, nil
		}
		for i := range 3 {
			f.start(fmt.Sprint("n", i), cluster.Options{Seeds: seeds, Created: func(list *memberlist.Memberlist) {
				resolver := join.Of(list).Resolver
				resolver.Config = ""
				resolver.System = func(_ context.Context, _, host string) ([]netip.Addr, error) {
					if host == "unknown" {
						return nil, &net.DNSError{Name: host, IsNotFound: true}
					}
					lookups.Add(1)
					return []netip.Addr{first.Addr()}, nil
				}
			}})
		}
		time.Sleep(2 * time.Minute)
		lookups.Store(0)
		time.Sleep(time.Minute)
		if n := lookups.Load(); n > 3*2 {
			t.Errorf("3 members have resolved a seed %d times in a minute, want once in 30 s each", n)
		}
	})
}

// The seed restarts, and nobody notices that its streams end. Random probes
// alone would leave it out for more than an interval in a third of the restarts.
func TestLookoutsPingFirstMember(t *testing.T) {
	t.Parallel()
	const members = 8
	withFleet(t, 0, 16, func(t *testing.T, f *fleet) {
		f.unwatched = true
		for i := range members {
			f.start(fmt.Sprint("n", i), cluster.Options{})
		}
		time.Sleep(12 * time.Second)
		for restart := range 12 {
			f.kill(f.get("n0"))
			seed := f.start("n0", cluster.Options{})
			time.Sleep(1100 * time.Millisecond)
			if n := seed.Memberlist().NumMembers(); n != members {
				t.Fatalf("restart %d: the seed lists %d members after a probe interval", restart, n)
			}
			time.Sleep(7300 * time.Millisecond)
		}
	})
}
