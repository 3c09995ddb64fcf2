package swim

import (
	"net/netip"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/core/vivaldi"
	"github.com/memberlist/memberlist/internal/core/wire"
)

// awaitPing runs the machine until it sends the ping of a probe.
func (m *testMachine) awaitPing() (ping wire.Ping, to netip.AddrPort) {
	for ping.SeqNo == 0 {
		m.run(10*time.Millisecond, func(out *Output) {
			for _, p := range out.Packets {
				if len(p.Body) > 0 && wire.Type(p.Body[0]) == wire.TypePing && ping.Decode(p.Body[1:]) == nil {
					to = p.To.Addr
				}
			}
		})
	}
	return ping, to
}

// answerProbe answers the next probe after a delay, from the address that from
// returns. It reports whether other members were asked before that.
func (m *testMachine) answerProbe(delay time.Duration, from func(target netip.AddrPort) netip.AddrPort) (asked bool) {
	ping, to := m.awaitPing()
	m.run(delay, func(out *Output) { asked = asked || len(out.StreamPings) > 0 })
	m.AckAt(m.now, m.now, from(to), &wire.Ack{SeqNo: ping.SeqNo})
	return asked
}

func fromTarget(target netip.AddrPort) netip.AddrPort { return target }
func fromHelper(netip.AddrPort) netip.AddrPort        { return addrOf(99) }

func TestTimeoutFollowsDistance(t *testing.T) {
	const near, far = time.Millisecond, 600 * time.Millisecond
	for _, c := range []struct {
		name    string
		earlier []time.Duration
		from    func(netip.AddrPort) netip.AddrPort
		asked   bool
	}{
		{"unknown", nil, fromTarget, true},
		{"far", []time.Duration{far}, fromTarget, false},
		{"near", []time.Duration{near}, fromTarget, true},
		{"near, but late once", []time.Duration{near, far}, fromTarget, true},
		{"far now", []time.Duration{near, far, far}, fromTarget, false},
		{"reached through a helper", []time.Duration{far, far}, fromHelper, true},
	} {
		m := newZonedMachine(t, 1)
		for _, delay := range c.earlier {
			m.answerProbe(delay, c.from)
		}
		if asked := m.answerProbe(far, fromTarget); asked != c.asked {
			t.Errorf("%s: other paths tried within %v: %v", c.name, far, asked)
		}
	}
}

func TestTimeoutOfZoneAppliesToNewMembers(t *testing.T) {
	m := newZonedMachine(t, 0)
	for i, name := range []string{"b", "c", "d"} {
		m.Alive(m.now, inZone(aliveOf(name, i+2, 1), "far"))
	}
	for i := range 3 {
		if asked := m.answerProbe(600*time.Millisecond, fromTarget); asked != (i == 0) {
			t.Errorf("other paths tried in probe %d: %v", i, asked)
		}
	}
}

// The first ack from a zone was late for another reason than its distance.
func TestTimeoutOfZoneShrinksAgain(t *testing.T) {
	const near, far = time.Millisecond, 600 * time.Millisecond
	m := newZonedMachine(t, 0)
	for i, name := range []string{"b", "c", "d"} {
		m.Alive(m.now, inZone(aliveOf(name, i+2, 1), "other"))
	}
	m.answerProbe(far, fromTarget)
	m.answerProbe(near, fromTarget)
	if !m.answerProbe(far, fromTarget) {
		t.Errorf("no other path is tried within %v", far)
	}
}

// The coordinate is the first thing that an ack to an unknown node goes without.
func TestCoordinateDoesNotAmplify(t *testing.T) {
	m := newZonedMachine(t, 1)
	m.answerProbe(time.Millisecond, fromTarget)
	payload := []byte("payload")
	bare := len((&wire.Ack{SeqNo: 1, Payload: payload}).Append(nil))
	for limit := bare; limit < bare+2*vivaldi.Size; limit++ {
		m.takeOutput()
		m.Ping(m.now, Arrival{Addr: addrOf(99), MaxReply: limit}, &wire.Ping{SeqNo: 1}, payload)
		var ack wire.Ack
		body := m.takeOutput().Packets[0].Body
		if err := ack.Decode(body[1:]); err != nil || len(body) > limit || len(ack.Payload) == 0 ||
			(len(ack.Coordinate) > 0) != (limit >= bare+3+vivaldi.Size) {
			t.Errorf("limit %d: %d bytes: %+v, %v", limit, len(body), ack, err)
		}
	}
}

// A stream ping takes two round trips, also when a distant member has failed and
// is no longer in the table.
func TestFailedMemberKeepsItsDistance(t *testing.T) {
	const far = 600 * time.Millisecond
	m := newZonedMachine(t, 1)
	m.answerProbe(far, fromTarget)
	m.timers.clear(&m.probing.timer)
	x := m.sample(1, nil, isAlive)[0]
	m.Dead(m.now, &wire.Dead{Incarnation: x.incarnation, Node: x.Name, From: "x"})
	var last time.Duration
	m.run(time.Minute, func(out *Output) {
		for _, p := range out.StreamPings {
			last = p.Until.Sub(m.now)
		}
	})
	if m.state(x.Name) != "" || last < 2*far {
		t.Errorf("%s is %q, and its stream ping may take %v", x.Name, m.state(x.Name), last)
	}
}

func TestOwnDistancesAreMeasured(t *testing.T) {
	const rtt = 80 * time.Millisecond
	m := newZonedMachine(t, 1)
	ping, to := m.awaitPing()
	began := m.clock.time(m.asks.probe.began)
	m.AckAt(began.Add(rtt), began.Add(rtt), to, &wire.Ack{SeqNo: ping.SeqNo, Coordinate: vivaldi.Initial().Append(nil)})
	other := m.sample(1, nil, isAlive)[0].Name
	for _, pair := range [][2]string{{"a", other}, {other, "a"}} {
		if got, ok := m.Distance(pair[0], pair[1]); !ok || got.Round(time.Millisecond) != rtt {
			t.Errorf("from %s to %s: %v, %v, want %v", pair[0], pair[1], got, ok, rtt)
		}
	}
}

// A member with several addresses may reply from another one. Its coordinate
// shows that no helper has relayed the ack.
func TestAckFromAnotherAddressIsMeasured(t *testing.T) {
	m := newZonedMachine(t, 1)
	ping, _ := m.awaitPing()
	m.AckAt(m.now, m.now, addrOf(99), &wire.Ack{SeqNo: ping.SeqNo, Coordinate: vivaldi.Initial().Append(nil)})
	if _, ok := m.Distance("a", "m0"); !ok {
		t.Error("the distance is unknown")
	}
}

// An application may ping all members, including this node.
func TestPingOfThisNodeMeasuresNothing(t *testing.T) {
	m := newZonedMachine(t, 1)
	m.UserPing(m.now, Peer{Name: "a", Addr: addrOf(1)}, nil)
	m.AckAt(m.now, m.now, addrOf(1), &wire.Ack{SeqNo: m.seq})
	if coordinate := m.appendCoordinate(nil); coordinate != nil {
		t.Errorf("the acks have the coordinate %x, although no member has answered", coordinate)
	}
}
