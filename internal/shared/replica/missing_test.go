package replica

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// exchange delivers the messages that two members send each other. Those for others
// are lost.
func (c *absences) exchange(i, j int) {
	for sent := true; sent; {
		sent = false
		for _, pair := range [][2]int{{i, j}, {j, i}} {
			from, to := c.members[pair[0]], c.members[pair[1]]
			for _, x := range from.Take().Messages {
				if x.To == to.Self {
					c.send(to, x.Msg)
					sent = true
				}
			}
		}
	}
}

// TestOnlyMemberWithDataLeaves starts two members. They find no data on each other.
// Then one of them receives the data of the only member that has it, and that member
// leaves. The other one must not conclude that there is no data.
func TestOnlyMemberWithDataLeaves(t *testing.T) {
	c := newAbsences(t, 3, 1)
	if err := c.members[0].Put(c.time(), c.spaces[0], "key", "value", 0); err != nil {
		t.Fatal(err)
	}
	c.members[0].Take()
	for i := 1; i < 3; i++ { // replace them by new members that know all others
		c.create(i)
		for _, m := range c.members {
			c.members[i].Joined(c.time(), m.Self)
		}
		c.members[i].Start(c.time())
	}
	request := func(i, from int) {
		c.now += maxRequestPause
		c.members[i].RequestMissing(c.time())
		c.exchange(i, from)
	}
	request(2, 1)
	request(1, 0)
	if _, ok := c.spaces[1].Get("key"); !ok {
		t.Fatal("member 1 has not received the data")
	}
	for i := 1; i < 3; i++ {
		c.members[i].Left("m0")
		c.members[i].Take()
	}
	request(2, 1)
	if _, ok := c.spaces[2].Get("key"); !ok || !c.members[2].HasData(c.spaces[2]) {
		t.Errorf("member 2 has the key: %v, and has finished: %v", ok, c.members[2].HasData(c.spaces[2]))
	}
}

// TestRequestedMessageExpires requests a topic message whose lifetime ends before the
// request arrives. The new member must nevertheless learn that it lacks nothing. In a
// topic with many messages, this happens in nearly every comparison.
func TestRequestedMessageExpires(t *testing.T) {
	g := newGroup(t, 2, Topic)
	g.spaces[1].synced = false
	if err := g.stores[0].Put(g.time(0), g.spaces[0], MessageKey("m0", 1), "text", 0); err != nil {
		t.Fatal(err)
	}
	g.stores[0].Take() // the broadcast is lost
	g.advance(TopicTTL - time.Millisecond)
	g.stores[1].Sync(g.time(1), "m0")
	for request := byte(0); request != kindWant; {
		for i, s := range g.stores {
			for _, m := range s.Take().Messages {
				if request = m.Msg[len(Prefix)]; request == kindWant {
					g.now += time.Millisecond
				}
				g.send(i, 1-i, m.Msg)
			}
		}
	}
	g.deliver()
	if !g.spaces[1].synced {
		t.Error("the new member still waits for the message")
	}
}

// TestSlowLink sends a new member 20 values over a link that needs 3 seconds for each.
// Meanwhile, the member compares its data repeatedly. It must not request again what is
// still on its way: this would take even more time.
func TestSlowLink(t *testing.T) {
	const (
		values = 20
		size   = 2 * maxBatch // so that each value is sent in a message of its own
	)
	large := strings.Repeat("x", size)
	g := newGroup(t, 2, Map)
	g.spaces[1].synced = false
	for i := range values {
		if err := g.stores[0].Put(g.time(0), g.spaces[0], fmt.Sprint(i), large, 0); err != nil {
			t.Fatal(err)
		}
	}
	g.stores[0].Take() // the broadcasts are lost
	var link [][]byte  // waiting values
	sent := 0
	for step := 1; !g.spaces[1].synced && sent < 10*values; step++ {
		g.now += 250 * time.Millisecond
		if step%12 == 0 && len(link) > 0 {
			g.send(0, 1, link[0])
			link = link[1:]
		}
		g.stores[1].Sync(g.time(1), "m0")
		for range 6 { // a comparison has fewer messages
			for i, s := range g.stores {
				for _, m := range s.Take().Messages {
					if len(m.Msg) < size {
						g.send(i, 1-i, m.Msg)
					} else {
						link = append(link, m.Msg)
						sent++
					}
				}
			}
		}
	}
	if sent > 3*values {
		t.Errorf("%d messages were sent for %d values; the new member has %d", sent, values, g.spaces[1].Len())
	}
}

// TestSenderLeaves stops the member from which a new one is receiving the data over a slow
// link. The new member must ask another one without waiting for the rest.
func TestSenderLeaves(t *testing.T) {
	c := newAbsences(t, 3, 1)
	if err := c.members[0].Put(c.time(), c.spaces[0], "key", "value", 0); err != nil {
		t.Fatal(err)
	}
	c.run(time.Minute, time.Second)
	m := c.create(2)
	for _, other := range c.members {
		m.Joined(c.time(), other.Self)
	}
	m.Start(c.time())
	m.RequestMissing(c.time())
	for !m.isPulling(c.spaces[2]) {
		for _, pair := range [][2]int{{2, 0}, {0, 2}} {
			for _, x := range c.members[pair[0]].Take().Messages {
				if to := c.members[pair[1]]; x.To == to.Self {
					c.send(to, x.Msg)
				}
			}
		}
	}
	m.Take() // the request is lost
	c.spaces[2].pull.until = c.now + maxPullTimeout
	m.Left("m0")
	c.now += maxRequestPause
	m.RequestMissing(c.time())
	c.exchange(2, 1)
	if _, ok := c.spaces[2].Get("key"); !ok {
		t.Error("the new member still waits for the one that has left")
	}
}
