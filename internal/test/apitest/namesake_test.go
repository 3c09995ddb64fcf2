package apitest

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
	"github.com/memberlist/memberlist/internal/testutil/testbed"
	"github.com/memberlist/memberlist/memberlisttest"
)

// namesakeTest gets a process on the host "second" with the name a, and the
// events of c since its start.
type namesakeTest func(s *virtualCluster, second *memberlist.Memberlist, events <-chan memberlist.NodeEvent)

// withNamesake is withLoneNamesake after the second process has joined b.
func withNamesake(t *testing.T, f namesakeTest) {
	withLoneNamesake(t, func(s *virtualCluster, second *memberlist.Memberlist, events <-chan memberlist.NodeEvent) {
		s.Join(second, "b")
		f(s, second, events)
	})
}

// withLoneNamesake starts the members a, b, c and d. The second process starts
// later, and so has a higher incarnation than the member a.
func withLoneNamesake(t *testing.T, f namesakeTest) {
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

func TestNamesakeSaysWhyItIsNotReady(t *testing.T) {
	withNamesake(t, func(s *virtualCluster, second *memberlist.Memberlist, _ <-chan memberlist.NodeEvent) {
		for range 30 {
			time.Sleep(5 * time.Second)
			if reason := fmt.Sprint(second.CheckReady()); !strings.Contains(reason, "name, at "+s.Addr("a")) {
				s.t.Fatalf("the reason is %q, want the duplicate name and its holder", reason)
			}
			if warningOf(second, memberlist.CodeNameConflict) == "" {
				s.t.Fatalf("the problems are %v, want the duplicate name", second.Problems())
			}
		}
	})
}

func TestFormerNamesakeIsNoCauseOfFailure(t *testing.T) {
	withNamesake(t, func(s *virtualCluster, second *memberlist.Memberlist, _ <-chan memberlist.NodeEvent) {
		time.Sleep(10 * time.Second)
		second.Shutdown()
		time.Sleep(3 * time.Minute)
		crash(s)
		s.awaitDeparture()
		if text := s.Nodes["b"].Explain("a"); !strings.Contains(text, "the process has ended") {
			s.t.Errorf("the crash is not named: %s", text)
		}
	})
}

// A member restarts at another address, as a pod of a StatefulSet does. Until the
// others have noticed, they list its name at the former address.
func TestMovedMemberIsNoNamesake(t *testing.T) {
	for name, end := range map[string]func(*virtualCluster){
		"crash":     crash,
		"lost host": func(s *virtualCluster) { s.Partition([]string{"a"}) },
	} {
		t.Run(name, func(t *testing.T) {
			withLoneNamesake(t, func(s *virtualCluster, second *memberlist.Memberlist, _ <-chan memberlist.NodeEvent) {
				end(s)
				s.Join(second, "b")
				for range 100 {
					said := fmt.Sprint(second.CheckReady(), second.Problems(), second.Explain("a"), second.Explain(s.Addr("a")), s.Nodes["b"].Problems())
					if strings.Contains(said, "must be unique") {
						s.t.Fatalf("the name is blamed: %s", said)
					}
					time.Sleep(100 * time.Millisecond)
				}
				if err := second.CheckReady(); err != nil {
					s.t.Error(err)
				}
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
				time.Sleep(time.Minute) // until it knows that, so Leave waits for no ping
				if err := second.Leave(200 * time.Millisecond); err != nil {
					s.t.Error(err)
				}
				s.wantLeft(events)
			})
		})
	}
}

// The second process also hears its name with its own address, or the member
// hears of the second process.
func TestNamesakeWithOtherSeedsDoesNotDisplaceMember(t *testing.T) {
	for _, seed := range []string{"second", "e", "a"} {
		t.Run(seed, func(t *testing.T) {
			withLoneNamesake(t, func(s *virtualCluster, second *memberlist.Memberlist, events <-chan memberlist.NodeEvent) {
				s.create("e", lan)
				s.Join(second, seed)
				s.Join(second, "b")
				time.Sleep(5 * time.Second)
				if err := second.Leave(5 * time.Second); err != nil {
					s.t.Error(err)
				}
				time.Sleep(time.Minute)
				for len(events) > 0 {
					if e := <-events; e.Node.Name == "a" {
						s.t.Errorf("c got the event %+v", e)
					}
				}
				s.wantHolder("a")
			})
		})
	}
}

func TestMemberLeavesBesideNamesake(t *testing.T) {
	withLoneNamesake(t, func(s *virtualCluster, second *memberlist.Memberlist, events <-chan memberlist.NodeEvent) {
		s.Join(second, "a")
		time.Sleep(time.Second)
		if err := s.Nodes["a"].Leave(5 * time.Second); err != nil {
			s.t.Error(err)
		}
		synctest.Wait()
		if len(events) == 0 || (<-events).Node.State != memberlist.StateLeft {
			s.t.Error("c has not seen the leave")
		}
	})
}

func TestNamesakeLeavesWhilePredecessorStillAnswers(t *testing.T) {
	withNamesake(t, func(s *virtualCluster, second *memberlist.Memberlist, events <-chan memberlist.NodeEvent) {
		time.Sleep(15 * time.Second)
		if err := s.Nodes["a"].Leave(5 * time.Second); err != nil {
			s.t.Error(err)
		}
		time.Sleep(time.Minute)
		s.wantHolder("second")
		if err := second.Leave(5 * time.Second); err != nil {
			s.t.Error(err)
		}
		s.wantLeft(events)
	})
}

// The host of a member vanishes. The member restarts at another address, and
// leaves before, while or after it takes its name over.
func TestMovedMemberLeaves(t *testing.T) {
	longtest.Require(t)
	const ms = time.Millisecond
	for _, downtime := range []time.Duration{0, 700 * ms, 5 * time.Second} {
		for _, lifetime := range []time.Duration{0, 100 * ms, 500 * ms, 2 * time.Second} {
			t.Run(downtime.String()+","+lifetime.String(), func(t *testing.T) {
				withLoneNamesake(t, func(s *virtualCluster, second *memberlist.Memberlist, events <-chan memberlist.NodeEvent) {
					s.Partition([]string{"a"})
					time.Sleep(downtime)
					s.Join(second, "b")
					time.Sleep(lifetime)
					if err := second.Leave(5 * time.Second); err != nil {
						s.t.Error(err)
					}
					if downtime == 0 {
						s.wantLeft(events)
					}
					time.Sleep(time.Minute)
					for _, name := range []string{"b", "c", "d"} {
						if n := s.Nodes[name].NumMembers(); n != 3 {
							s.t.Errorf("%s lists %d members, want 3", name, n)
						}
					}
				})
			})
		}
	}
}
