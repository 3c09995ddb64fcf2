package bulk

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist/internal/core/swim"
)

// bulkLog records what a Broadcaster does.
type bulkLog struct {
	mu      sync.Mutex
	to      []string // the receivers
	routes  []route
	dropped []string
}

// newLoggedBroadcaster is newTestBroadcaster. send is the result of each send.
func newLoggedBroadcaster(send func(to string) error) (*Broadcaster, *bulkLog) {
	b, _ := newTestBroadcaster()
	l := new(bulkLog)
	b.Drop = func(reason string) {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.dropped = append(l.dropped, reason)
	}
	b.Send = func(_ context.Context, to swim.Peer, msg []byte) error {
		l.mu.Lock()
		l.to, l.routes = append(l.to, to.Name), append(l.routes, id(msg[len(mark):]).route())
		l.mu.Unlock()
		return send(to.Name)
	}
	return b, l
}

func accepting(string) error { return nil }

func TestBroadcastsThatAreNotSent(t *testing.T) {
	long := string(make([]byte, 1<<20+1))
	for name, c := range map[string]struct {
		do      func(*Broadcaster)
		sends   int
		dropped []string
	}{
		"too large":            {func(b *Broadcaster) { b.Broadcast([]byte(long)) }, 0, []string{"too large"}},
		"too large to forward": {func(b *Broadcaster) { b.Receive(largeMessage(1, long)) }, 0, []string{"not forwarded"}},
		"too large to confirm": {func(b *Broadcaster) { b.Receive(pack(id{}.with(entering), []byte(long))) }, 0, []string{"not forwarded"}},
		"broadcast twice":      {func(b *Broadcaster) { b.Broadcast([]byte("x")); b.Broadcast([]byte("x")) }, 2, nil},
		"received twice":       {func(b *Broadcaster) { b.Receive(largeMessage(1, "x")); b.Receive(largeMessage(1, "x")) }, 2, nil},
		"too many bytes":       {func(b *Broadcaster) { b.held.Limit = 1; b.Broadcast([]byte("xx")) }, 0, []string{"too many in progress"}},
		"no frame": {func(b *Broadcaster) {
			b.Frame = func([]byte) ([]byte, error) { return nil, errors.New("no frame") }
			b.Broadcast([]byte("x"))
		}, 0, []string{"cannot be framed"}},
	} {
		synctest.Test(t, func(t *testing.T) {
			b, log := newLoggedBroadcaster(accepting)
			c.do(b)
			synctest.Wait()
			if len(log.to) != c.sends || !slices.Equal(log.dropped, c.dropped) {
				t.Errorf("%s: sent to %v, dropped %q", name, log.to, log.dropped)
			}
			if messages, size := b.Pending(); messages != 0 || size != 0 {
				t.Errorf("%s: %d messages with %d bytes stay reserved", name, messages, size)
			}
		})
	}
}

func TestBusyAtHalfOfEitherLimit(t *testing.T) {
	for _, c := range []struct {
		messages, size int
		want           bool
	}{{maxTransfers/2 - 1, 1, false}, {maxTransfers / 2, 1, true}, {1, maxHeld / 2, true}} {
		b, _ := newTestBroadcaster()
		for range c.messages {
			b.reserve(c.size)
		}
		if b.Busy() != c.want {
			t.Errorf("busy with %d messages of %d bytes: %v", c.messages, c.size, b.Busy())
		}
	}
}

func TestRefusedBroadcastGoesToOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, log := newLoggedBroadcaster(func(string) error { return errors.New("refused") })
		b.Members = func() []swim.Peer { return peers(100) }
		b.Broadcast([]byte("x"))
		synctest.Wait()
		if len(log.to) != maxTries*fanOut(99) || len(log.dropped) != fanOut(99) {
			t.Errorf("%d sends and %d failures, want %d tries for each of %d", len(log.to), len(log.dropped), maxTries, fanOut(99))
		}
	})
}

// useZones puts the members 0, 1 and so on into these zones.
func useZones(b *Broadcaster, zoneOf ...string) {
	all, members := peers(len(zoneOf)), make(map[string][]swim.Peer)
	for i, zone := range zoneOf {
		members[zone] = append(members[zone], all[i])
	}
	b.Members = func() []swim.Peer { return all }
	b.Zones = func() (string, map[string][]swim.Peer) { return zoneOf[0], members }
}

func TestRoutesOfABroadcast(t *testing.T) {
	for _, c := range []struct {
		name  string
		zones []string
		want  string // see bulkLog.receivers
	}{
		{"a zone with one member needs no receipt", []string{"a", "a", "a", "b"}, "[1 2 3]"},
		{"members without a zone receive it directly", []string{"a", "a", "", ""}, "[1 2 3]"},
		{"most members have a zone of their own", []string{"a", "b", "c"}, "[1~ 2~]"},
		{"this node has no zone", []string{"", "", "b", "b"}, "[1~ 2~ 3~]"},
	} {
		synctest.Test(t, func(t *testing.T) {
			b, log := newLoggedBroadcaster(accepting)
			useZones(b, c.zones...)
			b.Broadcast([]byte("x"))
			time.Sleep(time.Minute)
			if got := log.receivers(); got != c.want {
				t.Errorf("%s: sent to %s, want %s", c.name, got, c.want)
			}
		})
	}
}

// receivers formats the receivers. * marks a copy that asks for a receipt, and ~
// one that is forwarded without regard to zones.
func (l *bulkLog) receivers() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	var all []string
	for i, name := range l.to {
		suffix, ok := map[route]string{byZones: "", entering: "*"}[l.routes[i]]
		if !ok {
			suffix = "~"
		}
		all = append(all, name+suffix)
	}
	slices.Sort(all)
	return fmt.Sprint(all)
}

// Member 1 may reach the zone that refuses all copies of this node.
func TestDetourToAnUnreachableZone(t *testing.T) {
	for want, zones := range map[string][]string{
		"[1 1~ 2* 2~ 3* 3~]": {"a", "a", "b", "b"},
		"[1 1~ 2 2~ 3 3~]":   {"a", "a", "a", "b"},
	} {
		synctest.Test(t, func(t *testing.T) {
			b, log := newLoggedBroadcaster(func(to string) error {
				if zones[to[0]-'0'] == "b" {
					return errors.New("refused")
				}
				return nil
			})
			useZones(b, zones...)
			b.Broadcast([]byte("x"))
			time.Sleep(time.Second) // it does not wait for a receipt
			if got := log.receivers(); got != want {
				t.Errorf("sent to %s, want %s", got, want)
			}
		})
	}
}

func TestForwardingFollowsTheRoute(t *testing.T) {
	for _, c := range []struct {
		own   string
		route route
		want  string
	}{{"a", byZones, "[1]"}, {"a", detour, "[1~ 2~ 3~]"}, {"", byZones, "[1 2 3]"}} {
		synctest.Test(t, func(t *testing.T) {
			b, log := newLoggedBroadcaster(accepting)
			useZones(b, c.own, "a", "b", "b")
			_, deliver := b.Receive(pack(id{}.with(c.route), []byte("x")))
			synctest.Wait()
			if got := log.receivers(); got != c.want || !deliver {
				t.Errorf("zone %q, route %q: delivered: %v; sent to %s, want %s", c.own, c.route, deliver, got, c.want)
			}
		})
	}
}

func TestDetourIsNotDeliveredAgain(t *testing.T) {
	for _, routes := range [][]route{{byZones, detour}, {detour, byZones}} {
		synctest.Test(t, func(t *testing.T) {
			b, _ := newLoggedBroadcaster(accepting)
			b.Receive(pack(id{}.with(routes[0]), []byte("x")))
			if _, deliver := b.Receive(pack(id{}.with(routes[1]), []byte("x"))); deliver {
				t.Errorf("%q is delivered after %q", routes[1], routes[0])
			}
		})
	}
}

func TestReceiptCountsForItsMessageAndZone(t *testing.T) {
	var r receipts
	e := &expected{id: id{1}, from: peers(2), arrived: make(chan struct{})}
	r.add(e)
	r.arrive(id{2}, "1")
	r.arrive(id{1}, "2")
	if len(r.list) != 1 {
		t.Error("another receipt counts")
	}
}

// This node gets the first copy for its zone from member 2.
func TestReceiptNeedsASecondHolder(t *testing.T) {
	for _, c := range []struct {
		name, neighbor, sender string
		refuses, want          bool
	}{
		{"another member accepts it", "a", "2", false, true},
		{"no other member accepts it", "a", "2", true, false},
		{"there is no other member", "b", "2", true, true},
		{"the sender is unknown", "a", "9", false, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			b, log := newLoggedBroadcaster(func(to string) error {
				if c.refuses && to == "1" {
					return errors.New("refused")
				}
				return nil
			})
			useZones(b, "a", c.neighbor, "b")
			b.Receive(pack(id{}.from(c.sender).with(entering), []byte("x")))
			synctest.Wait()
			if got := slices.Contains(log.routes, receipt); got != c.want {
				t.Errorf("%s: a receipt is sent: %v", c.name, got)
			}
		})
	}
}

func TestLargeBroadcastPassesThroughWithoutTheOption(t *testing.T) {
	msg := largeMessage(1, "x")
	if body, deliver := (*Broadcaster)(nil).Receive(msg); !deliver || !slices.Equal(body, msg) {
		t.Errorf("%q is delivered: %v", body, deliver)
	}
}
