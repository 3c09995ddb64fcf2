package swim

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/memberlist/memberlist/internal/wire"
)

// Only a trusted packet directs replies to an address that is neither its own
// nor that of the member that it names. Only replies to non-members are limited.
func TestRequester(t *testing.T) {
	packet, listed, victim := addrOf(1), addrOf(2), addrOf(3)
	b := &member{Identity: &Identity{Name: "b", Addr: listed}}
	for name, test := range map[string]struct {
		trusted bool
		stated  netip.AddrPort
		known   *member
		want    netip.AddrPort
		limited bool
	}{
		"no address":                  {want: packet, limited: true},
		"no port":                     {trusted: true, stated: netip.AddrPortFrom(victim.Addr(), 0), want: packet},
		"forged address":              {stated: victim, want: packet, limited: true},
		"forged address and name":     {stated: victim, known: b, want: packet, limited: true},
		"member behind a gateway":     {stated: listed, known: b, want: listed},
		"non-member behind a gateway": {trusted: true, stated: victim, want: victim},
	} {
		from := Arrival{Peer: Peer{Addr: packet}, Authenticated: test.trusted, MaxReply: 10}
		got := from.requester(test.stated, test.known)
		if got.Addr != test.want || got.untrusted != test.limited || got.limit.fits(make([]byte, 11)) == test.limited {
			t.Errorf("%s: %+v, want a reply to %v, limited: %v", name, got, test.want, test.limited)
		}
	}
}

func TestRepliesShareTheirLimit(t *testing.T) {
	l := replyLimit{room: 100, overhead: 10}
	if l.spend(make([]byte, 40)); !l.fits(make([]byte, 50)) || l.fits(make([]byte, 51)) {
		t.Errorf("%d bytes remain, want 50", l.room)
	}
	if l.spend(make([]byte, 40)); l.fits(make([]byte, 2)) {
		t.Error("a limit that is used up allows another reply")
	}
}

// An ack that is too long is sent without its payload, or not at all.
func TestReplyLimit(t *testing.T) {
	m := newTestMachine(t)
	from := Arrival{Peer: Peer{Addr: addrOf(9)}}
	ping := &wire.Ping{SeqNo: 1, Node: "a"}
	ack := len((&wire.Ack{SeqNo: 1}).Append(nil)) // without a payload
	for _, test := range []struct {
		limit   int // maximum length of the reply; 0: any length
		payload int // length of the payload
		want    int // length of the ack; 0: none
	}{
		{0, 100, ack + 102}, // the payload and two bytes for its length
		{ack + 200, 100, ack + 102},
		{ack, 100, ack},
		{ack, 0, ack},
		{ack - 1, 0, 0},
		{1, 100, 0},
	} {
		from.MaxReply = test.limit
		var payload []byte
		if test.payload > 0 {
			payload = []byte(strings.Repeat("p", test.payload))
		}
		m.Ping(m.now, from, ping, payload)
		got := 0
		for _, p := range m.takeOutput().Packets {
			got += len(p.Body)
		}
		if got != test.want {
			t.Errorf("limit %d, payload %d: %d bytes, want %d", test.limit, test.payload, got, test.want)
		}
	}
}
