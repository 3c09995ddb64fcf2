package sim

import (
	"fmt"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

// agreedCluster starts a cluster of the given size on a healthy network, and
// waits until all members know each other.
func agreedCluster(t *testing.T, size int, opt Options) (*Sim, []*Node) {
	t.Helper()
	opt.Seed, opt.Settings, opt.Network = uint64(size), LAN(), lan()
	s := New(opt)
	nodes := make([]*Node, size)
	for i := range nodes {
		nodes[i] = s.Start(fmt.Sprintf("n%d", i), []byte("meta"))
		if i > 0 {
			nodes[i].Join(nodes[0], nil)
		}
	}
	must(t, s.RunUntil(20*time.Second))
	if d := s.FirstDisagreement(); d != nil {
		t.Fatal(d)
	}
	return s, nodes
}

// TestRestartElsewhere crashes a process and restarts it at another address
// after 200 ms, before any member has detected the failure. All members must
// know the new address within five seconds: each waits for the old process as
// long as in a probe before it passes the new address on.
func TestRestartElsewhere(t *testing.T) {
	for _, size := range longtest.Pick([]int{3, 5, 50}, []int{3, 5, 50, 200}) {
		s, nodes := agreedCluster(t, size, Options{CheckInvariants: true})
		old := nodes[size-1]
		old.Crash()
		must(t, s.RunUntil(s.Now()+200*time.Millisecond))
		s.Move(old, []byte("second run")).Join(nodes[0], nil)
		took, err := s.Await(time.Minute, 100*time.Millisecond)
		must(t, err)
		if took > 5*time.Second {
			t.Errorf("%d members: %v until all know the new address", size, took)
		}
		t.Logf("%d members: %v", size, took)
	}
}

// TestReaddress changes the address of a running node. All members must know
// the new address within three seconds.
func TestReaddress(t *testing.T) {
	for _, size := range longtest.Pick([]int{2, 5, 50}, []int{2, 5, 50, 200}) {
		s, nodes := agreedCluster(t, size, Options{CheckInvariants: true})
		for _, i := range []int{0, size - 1, 0} { // node 0, which the others have joined, moves twice
			nodes[i].Readdress(time.Second)
			must(t, s.RunUntil(s.Now()+time.Second))
			took, err := s.Await(time.Minute, 100*time.Millisecond)
			must(t, err)
			if took > 3*time.Second {
				t.Errorf("%d members: %v until all know the new address", size, took)
			}
			t.Logf("%d members: %v", size, took)
		}
	}
}

// TestStolenName simulates an attacker that removes a living member from the
// cluster by a forged leave message, and starts another process with the same
// name. The other members may accept that process for up to five seconds. In
// about one of five clusters, a few keep it for as long as it answers
// pings; see SECURITY.md.
func TestStolenName(t *testing.T) {
	sizes := longtest.Pick([]int{5, 20, 30, 40, 50}, []int{5, 10, 20, 30, 40, 50, 60, 70, 200})
	members, deceived, deceivedClusters := 0, 0, 0
	for _, size := range sizes {
		count := stealName(t, size)
		t.Logf("%d of %d members keep the other process", count, size)
		members += size
		deceived += count
		deceivedClusters += min(count, 1)
	}
	if deceivedClusters > len(sizes)/2 || deceived > members/25 {
		t.Errorf("%d of %d members keep the other process, in %d of %d clusters", deceived, members, deceivedClusters, len(sizes))
	}
}

// stealName returns how many members list the thief after five seconds. It
// checks that they convince no others, and that all return to the owner of the
// name when the thief has ended.
func stealName(t *testing.T, size int) (deceived int) {
	s, nodes := agreedCluster(t, size, Options{}) // two processes with one name would violate the invariants
	owner := nodes[size-1]
	nodes[1].Remove(owner.Name) // broadcasts that the owner has left, like a forged leave message
	thief := s.Start(owner.Name, []byte("forged"))
	thief.Join(nodes[2], nil)
	countAfter := func(d time.Duration) (count int) { // members that do not know the owner's address
		must(t, s.RunUntil(s.Now()+d))
		for _, n := range nodes {
			if row, _ := n.machine.Lookup(owner.Name); n != owner && row.Addr != owner.currentHost().addr {
				count++
			}
		}
		return count
	}
	deceived = countAfter(5 * time.Second)
	for range 60 {
		if count := countAfter(time.Second); count > deceived {
			t.Fatalf("%d of %d members have the other process, after %d at first", count, size, deceived)
		}
	}
	thief.Kill()
	limit := s.Now() + time.Duration(2*size)*time.Second + time.Minute // two rounds of probes, and a suspicion
	for countAfter(time.Second) > 0 {
		if s.Now() > limit {
			t.Fatalf("some of %d members keep the other process after its end", size)
		}
	}
	return deceived
}
