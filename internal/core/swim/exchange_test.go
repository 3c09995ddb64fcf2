package swim

import (
	"strings"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/core/wire"
)

// tableOf returns the table of another node. "b" is member b, alive at its usual
// address; "b+" is dead, and "b'" has another address.
func tableOf(members string) *wire.State {
	s := new(wire.State)
	for member := range strings.FieldsSeq(members) {
		a, state := aliveOf(member[:1], int(member[0]-'a')+1, 1), Alive
		switch member[1:] {
		case "+":
			state = Dead
		case "'":
			a.Port++
		}
		s.Rows = append(s.Rows, wire.Row{Name: a.Node, Addr: a.Addr, Port: a.Port, Incarnation: 1, Vsn: a.Vsn, State: int(state)})
	}
	return s
}

// Node a has member b, and c has failed.
func TestWhoBelongs(t *testing.T) {
	for members, want := range map[string]error{
		"": nil, "x a": nil, "x b": nil, "x c": nil,
		"x": ErrOtherCluster, "x a+": ErrOtherCluster, "x a'": ErrOtherCluster, "x b+ c'": ErrOtherCluster,
	} {
		m := newTestMachine(t)
		m.addMembers("b", "c")
		m.Dead(m.now, &wire.Dead{Incarnation: 1, Node: "c", From: "b"})
		if err := m.Receive(m.now, tableOf(members), addrOf(24)); err != want {
			t.Errorf("a push/pull with %q: %v, want %v", members, err, want)
		}
		join := tableOf(members)
		join.Join = true
		if err := m.Receive(m.now, join, addrOf(24)); err != nil {
			t.Errorf("a join with %q: %v", members, err)
		}
		m.params.Without = Separation
		if err := m.Receive(m.now, tableOf(members), addrOf(24)); err != nil {
			t.Errorf("a push/pull with %q and the same label: %v", members, err)
		}
	}
}

// Node a has the members b and c, and looks at the table of another node.
func TestLookBeforeMerging(t *testing.T) {
	for _, c := range []struct {
		purpose Purpose
		members string
		want    error // nil: a request with our table follows
	}{
		{Reconnect, "b", nil}, {Reconnect, "b c x", nil}, {Reconnect, "b x", ErrOtherCluster}, {Reconnect, "x", ErrNewNode},
		{Inquiry, "x a", nil}, {Inquiry, "x a+", errNotListed}, {Inquiry, "x a'", errNotListed}, {Inquiry, "x b", errNotListed},
	} {
		m := newTestMachine(t)
		m.addMembers("b", "c")
		x := m.Begin(PushPull{Purpose: c.purpose})
		if c.purpose == Reconnect && !x.Refused() || !x.Request.Empty {
			t.Fatalf("%v: the request is %+v, want an empty one", c, x.Request)
		}
		again, err := m.Response(&x, tableOf(c.members))
		if err != c.want || again != (err == nil) || again && (x.Request != Request{Join: c.purpose == Reconnect} || x.Refused()) {
			t.Errorf("%v: %v, %v, and then %+v", c, again, err, x.Request)
		}
	}
}

// An unknown node pings this one ten times per second.
func TestInquiriesAreLimited(t *testing.T) {
	m := newTestMachine(t)
	var at []time.Duration
	for range 3000 {
		ping := pingFrom("x", addrOf(24))
		ping.Node = "a"
		m.Ping(m.now, Arrival{Addr: addrOf(24)}, &ping, nil)
		for _, p := range m.takeOutput().PushPulls {
			if p.Purpose == Inquiry && p.Addr == addrOf(24) {
				at = append(at, m.now.Sub(noon))
			}
		}
		m.advance(100 * time.Millisecond)
	}
	if len(at) < 10 || len(at) > 16 || at[0] != 0 {
		t.Errorf("inquiries at %v, want one at once, and finally one per PushPullInterval", at)
	}
}

// Node a has the members b and c, and d has failed.
func TestCompareTable(t *testing.T) {
	m := newTestMachine(t)
	m.addMembers("b", "c", "d")
	m.Dead(m.now, &wire.Dead{Incarnation: 1, Node: "d", From: "b"})
	for _, test := range []struct {
		table    string
		isMember bool
		outsider string
	}{
		{"a b c", true, ""}, {"a", true, ""}, {"b c", true, ""}, {"a b x+", true, ""},
		{"a b x", false, ""}, {"a d", false, ""}, {"a b'", false, ""}, {"", false, ""},
		{"b", false, "b"}, {"a+ b", false, "b"}, {"x b", false, "x"}, {"d", false, "d"},
	} {
		isMember, row := m.CompareTable(tableOf(test.table).Rows)
		var outsider string
		if row != nil {
			outsider = row.Name
		}
		if isMember != test.isMember || outsider != test.outsider {
			t.Errorf("got %v and %q, want %+v", isMember, outsider, test)
		}
	}
}
