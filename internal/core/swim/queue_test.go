package swim

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/core/gossip"
	"github.com/memberlist/memberlist/internal/core/wire"
)

// The least urgent broadcast is the latest, and would otherwise come first.
func TestUrgentBroadcastsComeFirst(t *testing.T) {
	m := newMachineAfter(t, "know b c d; update new; dead b 1 from d; suspect c 1 from d; alive e 1 meta=the-longest-message")
	room := gossip.PacketRoom(1400)
	got := new(scenario).messages(m.TakeBroadcasts(&room))
	if want := `alive a@2 "new", dead b@1 from d, suspect c@1 from d, alive e@1 "the-longest-message"`; got != want {
		t.Errorf("the order is %s, want %s", got, want)
	}
}

func TestBroadcastsLeaveRoomForTheAck(t *testing.T) {
	m := newTestMachine(t)
	m.addMembers("b")
	for i := range 50 {
		m.Alive(m.now, aliveOf(strings.Repeat("x", i+1), i+100, 1))
	}
	ping := pingFrom("b", addrOf(2))
	m.Ping(m.now, Arrival{Addr: addrOf(2)}, &ping, make([]byte, 700))
	ack := m.takeOutput().Packets[0]
	if size := len(slices.Concat(ack.AppendMessages(nil)...)); size > 1400 || len(ack.Broadcasts) == 0 {
		t.Errorf("a packet of %d bytes with %d broadcasts", size, len(ack.Broadcasts))
	}
}

func TestUpdateIsDoneAfterItsTransmissions(t *testing.T) {
	for name, meta := range map[string][]byte{"sent": []byte("new"), "too long": make([]byte, 300)} {
		m := newTestMachine(t, func(p *Params) { p.MaxBroadcast = 200 })
		m.addMembers("b", "c")
		done := make(chan struct{})
		m.Update(m.now, meta, done)
		var got []chan struct{}
		m.run(500*time.Millisecond, func(out *Output) { got = append(got, out.Done...) })
		if !slices.Equal(got, []chan struct{}{done}) {
			t.Errorf("%s: done are %v, want %v", name, got, done)
		}
	}
}

// The room in a packet may shrink after the broadcasts are chosen.
func TestForwardEndsIfNothingFits(t *testing.T) {
	m := newTestMachine(t, func(p *Params) {
		p.Room = func(checksum bool) int { return map[bool]int{true: 1400, false: 10}[checksum] }
	})
	old := aliveOf("b", 2, 1)
	old.Vsn = []byte{1, 4, 2, 0, 0, 0} // without checksums
	m.Alive(m.now, old)
	if got := m.tickAfter(10 * time.Millisecond).forwards(); len(got) != 0 {
		t.Errorf("forwards: %+v", got)
	}
}

func TestCongestionHalvesOnlyHighLimits(t *testing.T) {
	var d dissemination
	for range congestionSize {
		d.queue.Add(gossip.Message[chan struct{}]{Body: []byte{byte(wire.TypeAlive)}}, nil)
	}
	p := defaultParams()
	for rows, want := range map[int]int{500: 12, 1000: 8} {
		if got := d.limit(&p, rows); got != want {
			t.Errorf("%d transmissions among %d members, want %d", got, rows, want)
		}
	}
	if got := new(dissemination).limit(&p, 1000); got != 16 {
		t.Errorf("%d transmissions without congestion, want 16", got)
	}
}
