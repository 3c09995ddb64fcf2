package sim

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/core/wire"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

// absence is how long a healthy node was missing in the member lists of the
// others.
type absence struct {
	mean    time.Duration // the average per node
	longest time.Duration // the longest uninterrupted time at any node
}

// watchAbsence runs the simulation for the given time. It measures how long the
// victim is missing in the member lists of the other nodes.
func watchAbsence(s *Sim, victim *Node, span time.Duration) (a absence, err error) {
	const step = 20 * time.Millisecond
	missing := make([]time.Duration, len(s.nodes))
	var sum time.Duration
	for until := s.now + span; s.now < until; {
		if err := s.RunUntil(s.now + step); err != nil {
			return a, err
		}
		for i, n := range s.nodes {
			if row, ok := n.machine.Lookup(victim.Name); ok && aliveOrSuspect(row.State) {
				missing[i] = 0
				continue
			}
			missing[i] += step
			sum += step
			a.longest = max(a.longest, missing[i])
		}
	}
	a.mean = sum / time.Duration(len(s.nodes)-1)
	return a, nil
}

// attack is a repeated attack on one member.
type attack struct {
	name  string
	pause time.Duration // between two calls of round
	// round sends forged messages from the attacker's host. turn is the
	// number of the call.
	round func(s *Sim, attacker *Outsider, victim *Node, turn uint32)
}

// suspectOf returns a message that node n is suspect. accuser is the name of
// the node that suspects it.
func suspectOf(n *Node, incarnation uint32, accuser string) []byte {
	m := wire.Suspect{Incarnation: incarnation, Node: n.Name, From: accuser}
	return m.Append(nil)
}

// deadOf returns a message that node n is dead. accuser is the name of the node
// that has declared it dead. If that is n itself, the message means that n has
// left.
func deadOf(n *Node, incarnation uint32, accuser string) []byte {
	m := wire.Dead{Incarnation: incarnation, Node: n.Name, From: accuser}
	return m.Append(nil)
}

// sendToOthers sends a message to all nodes except the victim.
func sendToOthers(s *Sim, attacker *Outsider, victim *Node, message []byte) {
	for _, n := range s.nodes {
		if n != victim {
			attacker.Send(n, message)
		}
	}
}

// knownIncarnation returns the highest incarnation that any node has for the
// victim.
func knownIncarnation(s *Sim, victim *Node) (highest uint32) {
	for _, n := range s.nodes {
		if row, ok := n.machine.Lookup(victim.Name); ok {
			highest = max(highest, row.Incarnation)
		}
	}
	return highest
}

// jumpAttack forges suspicions of the victim. Their incarnations are higher
// than the known one: by victimJump in the message to the victim, by firstJump
// in the first message to the other members, and by secondJump in the second
// one. Then the others receive the message that the victim is dead.
//
// Members refuse incarnations that the victim could not refute. See maxHonest in
// package swim.
func jumpAttack(victimJump, firstJump, secondJump uint32, pause time.Duration) attack {
	return attack{fmt.Sprintf("jumps of %d, %d and %d every %v", victimJump, firstJump, secondJump, pause), pause,
		func(s *Sim, attacker *Outsider, victim *Node, _ uint32) {
			k := knownIncarnation(s, victim)
			attacker.Send(victim, suspectOf(victim, k+victimJump, "node-0"))
			sendToOthers(s, attacker, victim, suspectOf(victim, k+firstJump, "node-0"))
			s.After(150*time.Millisecond, func() { sendToOthers(s, attacker, victim, suspectOf(victim, k+secondJump, "node-0")) })
			s.After(1400*time.Millisecond, func() { sendToOthers(s, attacker, victim, deadOf(victim, k+secondJump, "node-0")) })
		}}
}

// invent sends alive messages about members that do not exist. Each turn
// announces the same members again, with higher incarnations.
func invent(s *Sim, attacker *Outsider, members int, turn uint32) {
	for i := range members {
		attacker.Send(s.nodes[i%len(s.nodes)], attacker.Invent(fmt.Sprint("ghost-", i), 10*turn+1))
	}
}

// inventAttack sends alive messages about members that do not exist, and then
// messages that the victim is dead.
func inventAttack(members int, pause time.Duration) attack {
	return attack{fmt.Sprintf("%d forged members and a death every %v", members, pause), pause,
		func(s *Sim, attacker *Outsider, victim *Node, turn uint32) {
			invent(s, attacker, members, turn)
			k := knownIncarnation(s, victim)
			attacker.Send(victim, deadOf(victim, k, "node-1"))
			sendToOthers(s, attacker, victim, deadOf(victim, k, "node-1"))
		}}
}

var attacks = []attack{
	jumpAttack(1024, 500, 3000, 4400*time.Millisecond),
	jumpAttack(1<<19, 900, 1<<20, 2*time.Second),
	jumpAttack(1<<21, 900, 1<<20, 4400*time.Millisecond),
	jumpAttack(1<<31, 900, 5000, 4400*time.Millisecond),
	jumpAttack(3<<30, 900, 5000, 3*time.Second),
	inventAttack(3, 5*time.Second),
	inventAttack(40, 5*time.Second),
	inventAttack(200, 2*time.Second),
	{"40 forged members, and a death that the victim is not sent", 5 * time.Second, func(s *Sim, attacker *Outsider, victim *Node, turn uint32) {
		invent(s, attacker, 40, turn)
		sendToOthers(s, attacker, victim, deadOf(victim, knownIncarnation(s, victim), "node-1"))
	}},
	{"40 forged members, and a suspicion that the victim is not sent", 5 * time.Second, func(s *Sim, attacker *Outsider, victim *Node, turn uint32) {
		invent(s, attacker, 40, turn)
		sendToOthers(s, attacker, victim, suspectOf(victim, knownIncarnation(s, victim), "node-1"))
	}},
	{"a forged leave notice every 2s", 2 * time.Second, func(s *Sim, attacker *Outsider, victim *Node, _ uint32) {
		sendToOthers(s, attacker, victim, deadOf(victim, knownIncarnation(s, victim), victim.Name))
	}},
}

// TestAttackedMemberStays checks that an attacker cannot exclude a healthy
// member from the cluster by forged messages. The other members may consider it
// dead for at most 10 % of the time on average, and for at most five seconds at
// once.
func TestAttackedMemberStays(t *testing.T) {
	for _, c := range []struct {
		size int
		span time.Duration
	}{{5, longtest.Pick(20*time.Second, time.Minute)}, {longtest.Pick(20, 200), 10 * time.Second}} {
		for _, a := range attacks {
			t.Run(fmt.Sprintf("%d nodes, %s", c.size, a.name), func(t *testing.T) {
				t.Parallel()
				s := New(Options{Seed: 1, Settings: LAN(), Network: lan()})
				s.Bootstrap(c.size, time.Second)
				must(t, s.RunUntil(20*time.Second))
				attacker, victim, turn := s.Outsider(), s.nodes[2], uint32(0)
				s.Every(a.pause, func() bool {
					turn++
					a.round(s, attacker, victim, turn)
					return true
				})
				got, err := watchAbsence(s, victim, c.span)
				must(t, err)
				t.Logf("absent for %v at each node, %v at most", got.mean, got.longest)
				if got.mean > c.span/10 || got.longest > 5*time.Second {
					t.Errorf("absent for %v of %v at each node, and %v without interruption", got.mean, c.span, got.longest)
				}
			})
		}
	}
}

// TestUpdateAfterForgedJumps forges suspicions, after which the members know
// very different incarnations of the victim. The victim must still be able to
// announce new metadata to all of them.
func TestUpdateAfterForgedJumps(t *testing.T) {
	for _, size := range []int{5, 50} {
		s := New(Options{Seed: 1, Settings: LAN(), Network: lan()})
		s.Bootstrap(size, time.Second)
		must(t, s.RunUntil(20*time.Second))
		attacker, victim := s.Outsider(), s.nodes[2]
		// The victim receives an incarnation that is higher by 2^19,
		// and the other members one that is higher by 2^20.
		a, end := jumpAttack(1<<19, 900, 1<<20, 2*time.Second), s.now+20*time.Second
		s.Every(a.pause, func() bool {
			a.round(s, attacker, victim, 0)
			return s.now < end
		})
		must(t, s.RunUntil(end+a.pause))
		victim.Update([]byte("new"))
		must(t, s.RunUntil(s.now+5*time.Second))
		for _, n := range s.nodes {
			if row, _ := n.machine.Lookup(victim.Name); string(row.Meta) != "new" {
				t.Errorf("%d members: %v has missed the update, and knows incarnation %d of %d",
					size, n, row.Incarnation, victim.machine.Self().Incarnation)
			}
		}
	}
}

// TestUpdateDespiteForgedMembers checks that broadcasts reach all members
// although an attacker has filled the queues with broadcasts about forged
// members. In a few runs gossip misses a member, which then waits for a push/pull.
func TestUpdateDespiteForgedMembers(t *testing.T) {
	for _, c := range []struct{ nodes, forged int }{{5, 40}, {5, 200}, {longtest.Pick(20, 50), 500}} {
		t.Run(fmt.Sprintf("%d nodes, %d forged", c.nodes, c.forged), func(t *testing.T) {
			longest := make([]time.Duration, seeds(1, 3))
			for i := range longest {
				s := New(Options{Seed: uint64(i + 1), Settings: LAN(), Network: lan()})
				s.Bootstrap(c.nodes, time.Second)
				must(t, s.RunUntil(20*time.Second))
				attacker := s.Outsider()
				for turn := range uint32(5) {
					invent(s, attacker, c.forged, turn)
					must(t, s.RunUntil(s.Now()+500*time.Millisecond))
					longest[i] = max(longest[i], s.update(t, s.nodes[0], fmt.Sprint("update ", turn)))
				}
			}
			t.Logf("known to all after %v at most, by seed", longest)
			if slices.Sort(longest); longest[len(longest)/2] > 2*time.Second {
				t.Errorf("the slowest update took %v in the median run", longest[len(longest)/2])
			}
		})
	}
}
