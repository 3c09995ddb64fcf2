package apitest

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/testutil/testbed"
	"github.com/memberlist/memberlist/memberlisttest"
)

// withNamesake starts the members a, b, c and d. Later, a process on the host
// "second" joins b with the name a, and so with a higher incarnation than that
// member. events are those of c since then.
func withNamesake(t *testing.T, f func(s *virtualCluster, second *memberlist.Memberlist, events <-chan memberlist.NodeEvent)) {
	synctest.Test(t, func(t *testing.T) {
		testbed.SleepToPresent()
		s, events := newVirtualCluster(t), make(chan memberlist.NodeEvent, 100)
		s.SetAll(memberlisttest.Conditions{Latency: time.Millisecond})
		s.startFour(lan, func(c *memberlist.Config) {
			if c.Name == "c" {
				c.Events = &memberlist.ChannelEventDelegate{Ch: events}
			}
		})
		for len(events) > 0 {
			<-events
		}
		second := s.create("second", lan, func(c *memberlist.Config) { c.Name = "a" })
		s.Join(second, "b")
		f(s, second, events)
	})
}

// wantHolder checks that b, c and d list the name a with the address of a host.
func (s *virtualCluster) wantHolder(host string) {
	s.t.Helper()
	for _, name := range []string{"b", "c", "d"} {
		if a, ok := s.Nodes[name].Member("a"); !ok || a.Address() != s.Addr(host) {
			s.t.Errorf("%s does not list a on the host %s", name, host)
		}
	}
}

// wantLeft checks that the latest event is a leave, and no failure.
func (s *virtualCluster) wantLeft(events <-chan memberlist.NodeEvent) {
	s.t.Helper()
	synctest.Wait()
	var last memberlist.NodeEvent
	for len(events) > 0 {
		last = <-events
	}
	if last.Event != memberlist.NodeLeave || last.Node.State != memberlist.StateLeft {
		s.t.Errorf("the latest event is %+v, want a leave", last)
	}
}

func TestNamesakeDoesNotDisplaceMember(t *testing.T) {
	for _, lifetime := range []time.Duration{0, time.Second, 2 * time.Minute} {
		t.Run(lifetime.String(), func(t *testing.T) {
			withNamesake(t, func(s *virtualCluster, second *memberlist.Memberlist, events <-chan memberlist.NodeEvent) {
				time.Sleep(lifetime)
				if err := second.Leave(5 * time.Second); err != nil {
					s.t.Error(err)
				}
				time.Sleep(time.Minute) // its push/pulls continue until Shutdown
				if len(events) > 0 {
					s.t.Errorf("c got the event %+v", <-events)
				}
				s.wantHolder("a")
				leave(s)
				s.wantLeft(events)
			})
		})
	}
}

// An orchestrator starts the new process before it stops the old one.
func TestNamesakeSucceedsMember(t *testing.T) {
	for name, end := range map[string]func(*virtualCluster){"Leave": leave, "crash": crash} {
		t.Run(name, func(t *testing.T) {
			withNamesake(t, func(s *virtualCluster, second *memberlist.Memberlist, events <-chan memberlist.NodeEvent) {
				time.Sleep(15 * time.Second)
				end(s)
				time.Sleep(time.Minute) // until its next push/pull
				s.wantHolder("second")
				if err := second.Leave(5 * time.Second); err != nil {
					s.t.Error(err)
				}
				s.wantLeft(events)
			})
		})
	}
}
