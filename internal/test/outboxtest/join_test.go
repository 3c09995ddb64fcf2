package outboxtest

import (
	"sync"
	"testing"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/memberlisttest"
)

// join joins the seeds with the given names, in one call.
func (c *cluster) join(s *store, seeds ...string) {
	var addrs []string
	for _, name := range seeds {
		addrs = append(addrs, c.Addr(name))
	}
	if _, err := s.node.Join(addrs); err != nil {
		c.t.Error(err)
	}
}

// Each member has loaded an entry from a file, without a Put.
func TestMembersThatStartTogetherShareTheirEntries(t *testing.T) {
	play(t, func(c *cluster) {
		c.SetAll(memberlisttest.Conditions{Latency: time.Millisecond})
		c.setup = func(_ int, conf *memberlist.Config, s *store) {
			conf.PushPullInterval = time.Hour
			s.add(s.name, small)
		}
		for i := range 8 {
			c.create(i)
		}
		var joins sync.WaitGroup
		for _, s := range c.stores {
			joins.Go(func() { c.join(s, "m00", "m01") })
		}
		joins.Wait()
		time.Sleep(5 * time.Second) // a new member is complete three seconds after it is ready
		for _, s := range c.stores {
			if s.len() != len(c.stores) {
				t.Errorf("%s has %d of %d entries", s.name, s.len(), len(c.stores))
			}
		}
	})
}

// The first seed to answer need not be the one with the state.
func TestStateOfAnySeedIsNotForwarded(t *testing.T) {
	const entries = 100
	for name, seeds := range map[string][]string{
		"one seed":                 {"m00"},
		"itself first":             {"m04", "m00"},
		"another new member first": {"m03", "m00"},
	} {
		t.Run(name, func(t *testing.T) {
			play(t, func(c *cluster) {
				c.grow(3)
				for _, s := range c.stores {
					s.load(entries, 800)
				}
				c.create(3).load(1, small)
				newcomer := c.create(4)
				c.Link("m04", "m00").Set(memberlisttest.Conditions{Latency: 20 * time.Millisecond})
				c.join(newcomer, seeds...)
				if stored, queued := newcomer.len(), newcomer.node.Stats().Queued["outbox"]; stored < entries || queued > 1 {
					t.Errorf("the new member has %d entries, and forwards %d", stored, queued)
				}
			})
		})
	}
}

// A new member has data on its disk, and joins two that have just founded a cluster. It
// gives each of them its state, so forwarding that would only fill their Outboxes.
func TestFoundersDoNotForwardStateOfNewMember(t *testing.T) {
	play(t, func(c *cluster) {
		first, second, late := c.create(0), c.create(1), c.create(2)
		late.load(100, 800)
		c.join(first, "m00")
		c.join(second, "m00")
		time.Sleep(40 * time.Millisecond)
		c.join(late, "m00", "m01")
		time.Sleep(time.Millisecond)
		for _, s := range []*store{first, second} {
			if stored, queued := s.len(), s.node.Stats().Queued["outbox"]; stored != 100 || queued > 0 {
				t.Errorf("%s has %d entries, and forwards %d", s.name, stored, queued)
			}
		}
	})
}

// Two restarted members found a cluster, and an old one joins one of them just then. That
// state is no load of what the other has already.
func TestFoundersShareStateOfLateHolder(t *testing.T) {
	for _, host := range []string{"m01", "m02"} {
		for delay := time.Duration(0); delay < 150*time.Millisecond; delay += 10 * time.Millisecond {
			play(t, func(c *cluster) {
				c.grow(1)
				holder := c.stores[0]
				holder.load(3, small)
				first, second := c.create(1), c.create(2)
				c.join(first, "m01")
				time.Sleep(20 * time.Millisecond)
				c.join(second, "m01")
				time.Sleep(delay)
				c.join(holder, host)
				time.Sleep(aboutASecond)
				if first.len() != 3 || second.len() != 3 {
					t.Errorf("after a join with %s at %v, the founders have %d and %d of 3 entries", host, delay, first.len(), second.len())
				}
			})
		}
	}
}
