package join

import (
	"context"
	"fmt"
	"net/netip"
	"testing"
	"time"
)

// goneAt is the address of a former member that was no seed.
var goneAt = netip.MustParseAddrPort("10.0.0.3:9")

// behindNAT returns seeds that all lead to the member at otherAt.
func (n *fakeNode) behindNAT(count int) (texts []string) {
	n.set(func() { n.forwards = true })
	for port := range count {
		texts = append(texts, fmt.Sprint("some:", port+1))
	}
	return texts
}

func TestDepartureRechecksForwardersInTurn(t *testing.T) {
	withJoiner(t, func(j *Joiner, n *fakeNode) {
		seeds := n.behindNAT(3 * maxRechecks)
		calls := poll(j, seeds...)
		n.growOld(j)
		calls.Store(0)
		j.Departed(goneAt, true)
		j.MembersChanged()
		joins, tried := n.joinsDuring(7*time.Second), make(map[Peer]bool)
		for _, join := range joins {
			tried[join.with] = true
		}
		if len(tried) != len(seeds) || len(joins) > maxRechecks*int(calls.Load()) {
			t.Errorf("%d attempts have tried %d of %d forwarders with %d push/pulls", calls.Load(), len(tried), len(seeds), len(joins))
		}
	})
}

func TestAllForwardersAreRecheckedWhenHalfDepart(t *testing.T) {
	withJoiner(t, func(j *Joiner, n *fakeNode) {
		seeds := n.behindNAT(3 * maxRechecks)
		poll(j, seeds...)
		n.growOld(j)
		n.change(j, func() { n.more = 0 })
		if got := len(n.joinsDuring(2 * time.Second)); got != len(seeds) {
			t.Errorf("%d of %d forwarders are tried", got, len(seeds))
		}
	})
}

func TestJoinMissingRechecksAllForwardersAfterDeparture(t *testing.T) {
	withJoiner(t, func(j *Joiner, n *fakeNode) {
		seeds := n.behindNAT(3 * maxRechecks)
		j.Attempt(context.Background(), j.Node, Missing, seeds)
		n.lose(j, true)
		if got := len(j.Attempt(context.Background(), j.Node, Missing, seeds).Failures); got != len(seeds) {
			t.Errorf("%d of %d addresses are missing", got, len(seeds))
		}
	})
}

// dualStackNode is a fakeNode for which each address leads to seedAt.
type dualStackNode struct{ Node }

func (n dualStackNode) PushPull(ctx context.Context, mode Mode, _ Peer) (bool, error) {
	return n.Node.PushPull(ctx, mode, Peer{Addr: seedAt})
}

func TestOtherFamilyOfMemberIsNotRechecked(t *testing.T) {
	dns := new(nameServer)
	dns.set("seed", "10.0.0.7", "fd00::7")
	for _, isBalancer := range []bool{false, true} {
		withOptions(t, func(o *Options) { dns.install(o); o.Node = dualStackNode{o.Node} }, func(j *Joiner, n *fakeNode) {
			n.set(func() { n.forwards = isBalancer })
			poll(j, "seed")
			n.joinsDuring(time.Millisecond)
			if again := len(n.joinsDuring(time.Minute)); (again > 0) != isBalancer {
				t.Errorf("the seed is a load balancer: %v, and is tried %d more times", isBalancer, again)
			}
		})
	}
}
