package broadcast

import (
	"strings"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/core/swim"
)

func noGossip(o *Options) { o.GossipInterval = 0 }

func TestOnePiggyback(t *testing.T) {
	for name, c := range map[string]struct {
		app  app
		ring []swim.Target
		slow string
		want string
	}{
		"nothing":                          {app: queueOf(4).get, want: "1:ping"},
		"a queue":                          {app: queueOf(4, "a", "b").get, want: "1:ping,b,a"},
		"no queue":                         {app: script("a", "b"), want: "1:ping,a"},
		"a slow member":                    {app: always("a"), slow: "1", want: "1:ping"},
		"the successor gets a copy":        {app: queueOf(4, "a").get, ring: []swim.Target{member(9)}, want: "1:ping,a 9:a"},
		"unless it is the receiver":        {app: queueOf(4, "a").get, ring: []swim.Target{member(1)}, want: "1:ping,a"},
		"too long for the ping":            {app: always(long), want: "1:ping 1:L"},
		"too long, beside a short one":     {app: queueOf(1, "a", long).get, want: "1:ping,a 1:L"},
		"too long for a packet of its own": {app: queueOf(4, long+long).get, want: "1:ping"},
	} {
		t.Run(name, func(t *testing.T) {
			n := newTestNode(t, 5, c.app, noGossip)
			n.ring, n.slow = c.ring, c.slow
			n.piggyback(carrier{n.network, 1})
			n.wantSent(strings.Fields(c.want)...)
		})
	}
}

// crowded is a carrier that has little room left.
type crowded struct {
	carrier
	room int
}

func (c crowded) Room() int { return c.room }

func TestFullCarrierIsFollowedByAPacket(t *testing.T) {
	n := newTestNode(t, 5, always("ab"), noGossip)
	n.piggyback(crowded{carrier{n.network, 1}, 0})
	n.wantSent("1:ping", "1:ab")
}

// overtaken is a carrier during whose Send the application queues a message.
type overtaken struct {
	carrier
	queue *testQueue
}

func (c overtaken) Send(msgs [][]byte) {
	c.queue.add("a")
	c.carrier.Send(msgs)
}

func TestLateMessageWaitsForNextCarrier(t *testing.T) {
	queue := queueOf(1)
	n := newTestNode(t, 5, queue.get, noGossip)
	n.piggyback(overtaken{carrier{n.network, 1}, queue})
	n.piggyback(carrier{n.network, 2})
	n.wantSent("1:ping", "2:ping,a")
}

// The state leaves room in a packet of its own, but fills a carrier.
func TestCarriersKeepAStateEndless(t *testing.T) {
	n := newTestNode(t, 5, always(long[:600]))
	n.app.dryness.allowance.doublings = 6 // earned with earlier messages
	n.run(10*time.Second, true)
	if n.piggyback(carrier{n.network, 1}); n.app.kind() != endless {
		t.Errorf("the kind is %d", n.app.kind())
	}
}

func TestSuccessorGetsNoCopyOfRetransmission(t *testing.T) {
	n := newTestNode(t, 5, queueOf(4, "a").get, noGossip)
	n.ring = []swim.Target{member(9)}
	n.piggyback(carrier{n.network, 1})
	n.piggyback(carrier{n.network, 2})
	n.wantSent("1:ping,a", "9:a", "2:ping,a")
}
