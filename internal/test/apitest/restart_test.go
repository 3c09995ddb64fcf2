package apitest

import (
	"errors"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist"
	. "github.com/memberlist/memberlist/internal/testutil/nodetest"
	"github.com/memberlist/memberlist/memberlisttest"
)

// trustTime is how long the members trust a restarted process after a failure,
// with DefaultLANConfig.
const trustTime = 10 * time.Second

// startFour starts the members a, b, c and d, and lets them settle.
func (s *virtualCluster) startFour(tweaks ...func(*memberlist.Config)) {
	for _, name := range []string{"a", "b", "c", "d"} {
		s.start(name, tweaks...)
	}
	time.Sleep(15 * time.Second)
}

// awaitDeparture waits until the members b, c and d do not list a any more.
func (s *virtualCluster) awaitDeparture() {
	for _, name := range []string{"b", "c", "d"} {
		for s.Nodes[name].NumMembers() > 3 {
			time.Sleep(50 * time.Millisecond)
		}
	}
}

// The ways in which the process of member a can end.
func shutDown(s *virtualCluster) { s.Nodes["a"].Shutdown() }

func crash(s *virtualCluster) {
	s.Crash("a")
	shutDown(s)
}

func loseHost(s *virtualCluster) {
	s.Partition([]string{"a"})
	s.awaitDeparture()
	shutDown(s)
	s.Heal()
}

func leave(s *virtualCluster) {
	if err := errors.Join(s.Nodes["a"].Leave(time.Second), s.Nodes["a"].Shutdown()); err != nil {
		s.t.Fatal(err)
	}
}

func removeByForce(s *virtualCluster) {
	shutDown(s)
	s.awaitDeparture()
	if err := s.Nodes["b"].ForceRemove("a"); err != nil {
		s.t.Fatal(err)
	}
}

// The seed ends, and restarts without seeds some time after the members have
// dropped it. A new worker joins it at once.
func TestRestartedSeedIsTrustedAfterEachFailure(t *testing.T) {
	const early, late, tooLate = time.Second, trustTime - 2*time.Second, trustTime + time.Second
	for _, c := range []struct {
		name   string
		end    func(*virtualCluster)
		merges []time.Duration
		apart  []time.Duration
	}{
		{"Shutdown", shutDown, []time.Duration{early, late}, []time.Duration{tooLate}},
		{"crash", crash, []time.Duration{early, late}, []time.Duration{tooLate}},
		{"lost host", loseHost, []time.Duration{early, late}, []time.Duration{tooLate}},
		{"Leave", leave, nil, []time.Duration{early}},
		{"ForceRemove", removeByForce, nil, []time.Duration{early}},
	} {
		for i, down := range append(c.merges, c.apart...) {
			t.Run(fmt.Sprint(c.name, " ", down), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					s := newVirtualCluster(t)
					s.startFour(lan)
					c.end(s)
					s.awaitDeparture()
					time.Sleep(down)
					s.start("a", lan)
					s.start("worker", lan)
					if i < len(c.merges) {
						s.waitForMembers("a b c d worker", "a", "b", "c", "d", "worker")
					} else {
						s.membersStay("b c d", "b", "c", "d")
					}
				})
			})
		}
	}
}

// A member restarts, and joins nobody or joins late. Its cluster finds it first.
func TestRestartIsNoOtherCluster(t *testing.T) {
	for name, end := range map[string]func(*virtualCluster){"Shutdown": shutDown, "crash": crash} {
		for _, down := range []time.Duration{time.Second, trustTime + time.Second} {
			t.Run(fmt.Sprint(name, " ", down), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					s, log := newVirtualCluster(t), new(SafeBuffer)
					logged := func(c *memberlist.Config) { lan(c); c.Logger, c.LogOutput = nil, log }
					s.startFour(logged)
					end(s)
					s.awaitDeparture()
					time.Sleep(down)
					a := s.start("a", logged)
					s.waitForMembers("a b c d", "a", "b", "c", "d")
					time.Sleep(5 * time.Second) // until it is ready
					if text := log.String(); strings.Contains(text, "another cluster") {
						t.Errorf("the log:\n%s", text)
					}
					if problems := a.Problems(); len(problems) > 0 {
						t.Errorf("problems: %v", problems)
					}
				})
			})
		}
	}
}

// Half or more of the members crash. At the pace of a partition, the others would
// dial them once per second or two.
func TestCrashesAreNoPartition(t *testing.T) {
	names := []string{"a", "b", "c", "d", "e", "f"}
	for _, survivors := range []int{1, 2, 3} {
		synctest.Test(t, func(t *testing.T) {
			s, dials := newVirtualCluster(t), new(atomic.Int64)
			for _, name := range names {
				s.start(name, lan, func(c *memberlist.Config) {
					c.Transport = counted{c.Transport.(*memberlisttest.Transport), dials}
				})
			}
			time.Sleep(15 * time.Second)
			for _, name := range names[survivors:] {
				s.Crash(name)
			}
			for _, name := range names[survivors:] {
				s.Nodes[name].Shutdown()
			}
			time.Sleep(5 * time.Minute)
			dials.Store(0)
			time.Sleep(5 * time.Minute)
			if got := dials.Load(); got > 60 { // 30 * ln(2) = 21 are expected
				t.Errorf("%d survivors: %d failed dials in five minutes", survivors, got)
			}
		})
	}
}

// counted is a transport that counts its failed dials.
type counted struct {
	*memberlisttest.Transport
	failedDials *atomic.Int64
}

func (c counted) DialAddressTimeout(to memberlist.Address, timeout time.Duration) (net.Conn, error) {
	conn, err := c.Transport.DialAddressTimeout(to, timeout)
	if err != nil {
		c.failedDials.Add(1)
	}
	return conn, err
}
