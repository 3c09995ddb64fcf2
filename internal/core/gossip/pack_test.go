package gossip

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/memberlist/memberlist/internal/core/wire"
)

// noTransmitLimit is a transmit limit that no message reaches.
const noTransmitLimit = 1 << 30

// queueSupplier is a Supplier that takes messages from a queue without a lock.
type queueSupplier struct {
	q             *Queue[int]
	transmitLimit int
}

func (s queueSupplier) Waiting() bool { return s.q.Len() > 0 }

func (s queueSupplier) Take(dst [][]byte, room *Room) [][]byte {
	dst, _ = s.q.Take(dst, nil, room, s.transmitLimit)
	return dst
}

// packetSize returns the size of a packet with these messages. Several messages
// are sent as a compound message, with an overhead of 2 bytes plus 2 per
// message.
func packetSize(msgs [][]byte) int {
	if len(msgs) == 1 {
		return len(msgs[0])
	}
	n := 2
	for _, m := range msgs {
		n += 2 + len(m)
	}
	return n
}

// newUserQueue returns a queue of user messages.
func newUserQueue(msgs ...[]byte) *UserQueue {
	var s UserQueue
	for _, m := range msgs {
		s.Put(m)
	}
	return &s
}

// newBroadcasts returns a queue of broadcasts that stay queued after they were
// sent.
func newBroadcasts(msgs ...[]byte) queueSupplier {
	s := queueSupplier{new(Queue[int]), noTransmitLimit}
	for i, m := range msgs {
		s.q.Add(Message[int]{Body: m, Owner: i}, nil)
	}
	return s
}

func TestUserTypeMatchesWire(t *testing.T) {
	if userType != byte(wire.TypeUser) {
		t.Errorf("userType is %d, wire.TypeUser is %d", userType, wire.TypeUser)
	}
}

// pack fills a packet: with the required messages, with as many broadcasts as
// fit, and then with user messages.
func pack(p *Packer, size int, required [][]byte, broadcasts, user Supplier) [][]byte {
	room, msgs := PacketRoom(size), slices.Clone(required)
	for _, m := range required {
		room.Add(len(m))
	}
	if broadcasts != nil {
		msgs = broadcasts.Take(msgs, &room)
	}
	return p.Pack(size, msgs, user)
}

func TestPackOrder(t *testing.T) {
	var p Packer
	got := pack(&p, 100, [][]byte{[]byte("ping")}, newBroadcasts([]byte("alive")), newUserQueue([]byte("user")))
	// Pack adds the type byte of user messages, which is 8.
	if want := "ping,alive,\x08user"; string(bytes.Join(got, []byte(","))) != want {
		t.Errorf("packed %q, want %q", got, want)
	}
}

func TestPackRequiredMessages(t *testing.T) {
	var p Packer
	// The required messages alone are longer than the packet size of 3
	// bytes.
	got := pack(&p, 3, [][]byte{[]byte("ping"), []byte("suspect")}, newBroadcasts([]byte("r")), newUserQueue([]byte("m")))
	if len(got) != 2 {
		t.Errorf("packed %q, want only the required messages", got)
	}
	if got := pack(&p, 100, [][]byte{[]byte("ping")}, nil, nil); len(got) != 1 {
		t.Errorf("packed %q without sources, want only the required messages", got)
	}
	if got := pack(&p, 100, nil, newBroadcasts(), newUserQueue()); len(got) != 0 {
		t.Errorf("packed %q from empty sources, want nothing", got)
	}
}

// Broadcasts and user messages are packed into a packet of 100 bytes. want is
// the number of messages that fit. Pack adds a type byte to each user message.
// Two messages are sent as a compound message, with an overhead of 6 bytes.
func TestPackExactFit(t *testing.T) {
	var p Packer
	for name, c := range map[string]struct {
		broadcasts, user []byte
		want             int
	}{
		"broadcast that just fits":          {broadcasts: repeatByte(1, 100), want: 1},
		"broadcast that is too long":        {broadcasts: repeatByte(1, 101), want: 0},
		"user message that just fits":       {user: repeatByte(1, 99), want: 1},
		"user message that is too long":     {user: repeatByte(1, 100), want: 0},
		"both just fit":                     {broadcasts: repeatByte(1, 50), user: repeatByte(2, 43), want: 2},
		"only one of them fits":             {broadcasts: repeatByte(1, 50), user: repeatByte(2, 44), want: 1},
		"a single message has no overhead":  {broadcasts: repeatByte(1, 97), user: nil, want: 1},
		"no room for an empty user message": {broadcasts: repeatByte(1, 94), user: []byte{}, want: 1},
	} {
		broadcasts, user := newBroadcasts(), newUserQueue()
		if c.broadcasts != nil {
			broadcasts = newBroadcasts(c.broadcasts)
		}
		if c.user != nil {
			user = newUserQueue(c.user)
		}
		if got := pack(&p, 100, nil, broadcasts, user); len(got) != c.want || packetSize(got) > 100 {
			t.Errorf("%s: packed %d messages in %d bytes, want %d", name, len(got), packetSize(got), c.want)
		}
	}
}

// A compound message has at most 255 parts. Broadcasts are packed before user
// messages.
func TestPackAtMost255Messages(t *testing.T) {
	var p Packer
	user := newUserQueue()
	for range 300 {
		user.Put([]byte{1, 2})
	}
	broadcasts := newBroadcasts()
	for i := range 300 {
		broadcasts.q.Add(Message[int]{Body: []byte{3}, Owner: i}, nil)
	}
	got := pack(&p, 60_000, [][]byte{{0}}, broadcasts, user)
	if len(got) != 255 || user.Len() != 300 {
		t.Errorf("packed %d messages, %d user messages left, want 255 and 300", len(got), user.Len())
	}
	if got := pack(&p, 60_000, nil, nil, user); len(got) != 255 || user.Len() != 45 {
		t.Errorf("packed %d user messages, %d left, want 255 and 45", len(got), user.Len())
	}
}

// A compound message contains only messages of at most 0xffff bytes. A longer
// message must be the only one in its packet.
func TestPackLongMessageAlone(t *testing.T) {
	var p Packer
	const large = 10 << 20 // packet size of transports over TCP
	got := pack(&p, large, nil, newBroadcasts(repeatByte(1, 0x10000), repeatByte(2, 10)), newUserQueue(repeatByte(3, 5)))
	if len(got) != 1 || len(got[0]) != 0x10000 {
		t.Errorf("packed %d messages, want only the long one", len(got))
	}
	// With its type byte, the user message of 0xffff bytes is too long.
	got = pack(&p, large, nil, newBroadcasts(repeatByte(1, 0xffff), repeatByte(2, 10)), newUserQueue(repeatByte(3, 0xffff), repeatByte(4, 0xfffe)))
	if len(got) != 3 {
		t.Errorf("packed %d messages, want all 3 that fit into a compound message", len(got))
	}
}

// drawMessages returns up to 40 different messages that start with kind.
func drawMessages(t *rapid.T, kind string) (msgs [][]byte) {
	for i := range rapid.IntRange(0, 40).Draw(t, kind) {
		m := fmt.Appendf(nil, "%s%d:", kind, i)
		msgs = append(msgs, append(m, make([]byte, rapid.IntRange(0, 80).Draw(t, "size"))...))
	}
	return msgs
}

// checkPacket checks the messages of a packet with at most maxSize bytes. It
// counts in transmissions how often each message was sent.
func checkPacket(t *rapid.T, msgs, required [][]byte, maxSize int, transmissions map[string]int) {
	if len(msgs) > len(required) && packetSize(msgs) > maxSize {
		t.Fatalf("%d messages take %d bytes of a packet of %d", len(msgs), packetSize(msgs), maxSize)
	}
	if !slices.EqualFunc(msgs[:len(required)], required, slices.Equal) {
		t.Fatalf("the packet does not start with the required messages: %q", msgs)
	}
	inPacket := map[string]bool{}
	for _, m := range msgs[len(required):] {
		name := string(m)
		if m[0] == userType {
			name = name[1:]
		}
		if inPacket[name] {
			t.Fatalf("%q is in the packet twice", name)
		}
		inPacket[name] = true
		transmissions[name]++
	}
}

// Random messages are packed into packets of a random size. Only required
// messages may exceed that size. The number of transmissions of each broadcast
// must be equal to the transmit limit. Each user message must be sent once.
// Messages that are longer than a packet must not be sent.
func TestPackRandomMessages(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var (
			p    Packer
			sent = map[string]int{}
		)
		transmitLimit, maxSize := rapid.IntRange(1, 3).Draw(t, "transmits"), rapid.IntRange(1, 300).Draw(t, "bytes")
		broadcastMsgs, userMsgs := drawMessages(t, "r"), drawMessages(t, "u")
		broadcasts, user := newBroadcasts(broadcastMsgs...), newUserQueue(userMsgs...)
		broadcasts.transmitLimit = transmitLimit
		// idle is the number of packets in a row without broadcasts and
		// user messages. After five of them everything that fits has
		// been sent.
		for idle := 0; idle < 5; {
			var required [][]byte
			if idle == 0 { // after an idle packet, required messages are left out: they could take all the space
				for range rapid.IntRange(0, 2).Draw(t, "required") {
					required = append(required, repeatByte('m', rapid.IntRange(1, 60).Draw(t, "size")))
				}
			}
			got := pack(&p, maxSize, required, broadcasts, user)
			checkPacket(t, got, required, maxSize, sent)
			if len(got) > len(required) {
				idle = 0
			} else {
				idle++
			}
		}
		for _, m := range slices.Concat(broadcastMsgs, userMsgs) {
			want, size := transmitLimit, len(m)
			if m[0] == 'u' { // a user message
				want, size = 1, len(m)+1 // with the type byte
			}
			if size > maxSize {
				want = 0
			}
			if sent[string(m)] != want {
				t.Fatalf("%.6q of %d bytes was sent %d times, want %d", m, len(m), sent[string(m)], want)
			}
		}
	})
}

func TestPackDoesNotAllocate(t *testing.T) {
	var (
		p    Packer
		user UserQueue
	)
	required, userMsg := [][]byte{repeatByte(1, 40)}, repeatByte(2, 100)
	fill := func() {
		for user.Len() < 8 {
			user.Put(userMsg)
		}
		p.Pack(1400, required, &user)
	}
	for range 2000 { // let the buffers grow to their final size
		fill()
	}
	if n := testing.AllocsPerRun(1000, fill); n != 0 {
		t.Errorf("%v allocations per packet, want 0", n)
	}
}

// takeFrom returns a function for Batch.Fill. Each call takes the next messages
// that fit into one packet.
func takeFrom(msgs [][]byte) func(dst [][]byte, room *Room) [][]byte {
	return func(dst [][]byte, room *Room) [][]byte {
		for len(msgs) > 0 && len(msgs[0]) <= room.Longest() {
			room.Add(len(msgs[0]))
			dst, msgs = append(dst, msgs[0]), msgs[1:]
		}
		return dst
	}
}

// A batch is sent to eight receivers, and one user message is queued for each.
// Each receiver must get all broadcasts in order, and its user message.
func TestBatchReachesEachReceiver(t *testing.T) {
	var msgs [][]byte
	for i := range 100 {
		msgs = append(msgs, repeatByte(i+10, 59)) // the first byte is i+10, which differs from userType
	}
	var b Batch
	b.Fill(500, takeFrom(msgs))
	var p Packer
	userMsgs := 0
	for range 8 {
		var user UserQueue
		user.Put(repeatByte(200, 1)) // fits into the space that the broadcasts leave
		received := 0
		for b.Next(); b.Waiting(); {
			for _, m := range pack(&p, 500, nil, &b, &user) {
				if m[0] == userType {
					userMsgs++
				} else if int(m[0]) != received+10 {
					t.Fatalf("broadcast %d was sent after %d others", m[0]-10, received)
				} else {
					received++
				}
			}
		}
		if received != 4*8 { // Fill fills four packets (MaxBatch) with (500-2)/(59+2) = 8 broadcasts each
			t.Errorf("%d broadcasts were sent, want 32", received)
		}
	}
	if userMsgs != 8 {
		t.Errorf("%d of 8 user messages were sent", userMsgs)
	}
	b.Fill(500, takeFrom(nil))
	if b.Next(); !b.Empty() || b.Waiting() {
		t.Error("the batch is not empty although take returned nothing")
	}
}
