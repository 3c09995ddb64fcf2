package memberlisttest

import (
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"time"

	"github.com/memberlist/memberlist"
)

// usualDatagram is the size of datagrams in checks in which it does not matter,
// in bytes. Each transport must carry so much.
const usualDatagram = 500

// testData returns size bytes that begin with the number and "|". The other
// bytes also depend on the number.
func testData(number, size int) string {
	b := make([]byte, size)
	for i := range b {
		b[i] = byte(number*7 + i*31 + i>>8) // no short period, so that moved bytes show
	}
	copy(b, fmt.Sprintf("%d|", number))
	return string(b)
}

// deliver sends msg as a datagram to addr, an address of the receiver. It sends
// msg again until it arrives. alreadySent contains the datagrams that the test
// has sent before. Late duplicates of them are ignored.
func deliver(sender, receiver *endpoint, addr memberlist.Address, msg string, alreadySent map[string]bool) (*memberlist.Packet, error) {
	for deadline := time.Now().Add(eventTimeout); time.Now().Before(deadline); {
		start := time.Now()
		sent, err := sender.write(msg, addr)
		if err != nil {
			return nil, fmt.Errorf("write %d bytes to %v: %w", len(msg), &addr, err)
		}
		if sent.Before(start.Add(-time.Second)) || sent.After(time.Now().Add(time.Second)) {
			return nil, fmt.Errorf("WriteTo returned the time %v, want about %v", sent, start)
		}
		for p := receiver.next(resendInterval); p != nil; p = receiver.next(resendInterval) {
			if string(p.Buf) == msg {
				return p, checkPacket(p, start)
			}
			if !alreadySent[string(p.Buf)] {
				return nil, fmt.Errorf("received a datagram of %d bytes that was never sent: %.20q", len(p.Buf), p.Buf)
			}
		}
	}
	return nil, fmt.Errorf("a datagram of %d bytes has not arrived at %v after %v", len(msg), &addr, eventTimeout)
}

// checkPacket checks that a packet has a source address and a plausible
// timestamp. sentAt is the time at which deliver last sent the packet. Older
// timestamps are accepted, because deliver may have sent the packet before.
func checkPacket(p *memberlist.Packet, sentAt time.Time) error {
	switch {
	case p.From == nil:
		return errors.New("Packet.From is nil")
	case p.Timestamp.Before(sentAt.Add(-eventTimeout)) || p.Timestamp.After(time.Now().Add(time.Second)):
		return fmt.Errorf("Packet.Timestamp is %v, want about %v", p.Timestamp, sentAt)
	}
	return nil
}

// datagrams checks that datagrams of up to 1,400 bytes arrive, and that replies
// to their source address arrive.
func datagrams(pair *transports) error {
	sent := map[string]bool{}
	for i, size := range []int{4, 100, 512, 1400} {
		msg := testData(i, size)
		sent[msg] = true
		p, err := deliver(pair.a, pair.b, pair.b.addr, msg, sent)
		if err != nil {
			return err
		}
		source := memberlist.Address{Addr: p.From.String()} // without a name, so that the transport must use the address
		if _, err := deliver(pair.b, pair.a, source, msg, sent); err != nil {
			return fmt.Errorf("reply to Packet.From: %w", err)
		}
	}
	return nil
}

// largeDatagrams checks that large datagrams are never truncated. They may be
// refused, lost or delivered. A small datagram must arrive afterwards.
func largeDatagrams(pair *transports) error {
	sent := map[string]bool{}
	for i, size := range []int{8 << 10, 65507, 65508, 70_000, 1 << 20} { // the limit of UDP over IPv4 is 65,507
		msg := testData(i, size)
		sent[msg] = true
		if _, err := pair.a.write(msg, pair.b.addr); err != nil {
			continue // refused
		}
		if p := pair.b.next(resendInterval); p != nil && !sent[string(p.Buf)] {
			return fmt.Errorf("a datagram of %d bytes arrived modified, with %d bytes", size, len(p.Buf))
		}
	}
	_, err := deliver(pair.a, pair.b, pair.b.addr, "and a small one", sent)
	return err
}

// emptyDatagrams sends an empty datagram, which may be refused, lost or
// delivered. A small datagram must arrive afterwards.
func emptyDatagrams(pair *transports) error {
	_, _ = pair.a.write("", pair.b.addr) // may be refused
	_, err := deliver(pair.a, pair.b, pair.b.addr, "and a small one", map[string]bool{"": true})
	return err
}

// buffersAreNotReused checks that a received datagram is not overwritten by
// later ones.
func buffersAreNotReused(pair *transports) error {
	sent := map[string]bool{}
	var kept []*memberlist.Packet
	var want []string
	for i := range 50 {
		msg := testData(i, 1000)
		sent[msg] = true
		p, err := deliver(pair.a, pair.b, pair.b.addr, msg, sent)
		if err != nil {
			return err
		}
		kept, want = append(kept, p), append(want, msg)
	}
	for i, p := range kept {
		if string(p.Buf) != want[i] {
			return fmt.Errorf("datagram %d was overwritten by a later one", i)
		}
	}
	return nil
}

// concurrentUse sends datagrams and opens streams on many goroutines, in both
// directions. It checks that no data is modified.
func concurrentUse(pair *transports) error {
	const writers = 4             // goroutines that send datagrams, in each direction
	const datagramsPerWriter = 50 // number of datagrams that each of them sends
	var sending, receiving sync.WaitGroup
	stop := make(chan struct{})
	errs := make(chan error, 100)
	fail := func(err error) {
		select {
		case errs <- err:
		default: // there are enough errors
		}
	}
	for _, direction := range [][2]*endpoint{{pair.a, pair.b}, {pair.b, pair.a}} {
		from, to := direction[0], direction[1]
		receiving.Go(func() { to.serve(stop, fail) })
		for w := range writers {
			sending.Go(func() {
				for i := range datagramsPerWriter {
					if _, err := from.write(testData(w*datagramsPerWriter+i, usualDatagram), to.addr); err != nil {
						fail(fmt.Errorf("write: %w", err))
					}
				}
			})
			sending.Go(func() {
				if err := from.exchangeLine(to, strings.Repeat("question", w+1)); err != nil {
					fail(err)
				}
			})
		}
	}
	err := within(2*eventTimeout, "sending", func() error { sending.Wait(); return nil })
	time.Sleep(shortDelay) // until the last datagrams have arrived
	close(stop)
	receiving.Wait()
	close(errs)
	for e := range errs {
		err = errors.Join(err, e)
	}
	return err
}

// serve checks the received datagrams and echoes the received streams until
// stop is closed. It calls fail with each error.
func (e *endpoint) serve(stop <-chan struct{}, fail func(error)) {
	var echoes sync.WaitGroup
	defer echoes.Wait()
	arrived := 0
	for {
		select {
		case p := <-e.packets:
			if p == nil {
				fail(errors.New("PacketCh was closed"))
				return
			}
			arrived++
			var number int
			fmt.Sscanf(string(p.Buf), "%d|", &number)
			if string(p.Buf) != testData(number, usualDatagram) {
				fail(fmt.Errorf("received a modified datagram: %.20q", p.Buf))
			}
		case conn := <-e.streams:
			if conn == nil {
				fail(errors.New("StreamCh was closed"))
				return
			}
			echoes.Go(func() { echo(conn) })
		case <-stop:
			if arrived == 0 {
				fail(fmt.Errorf("no datagram has arrived at %s", e.name))
			}
			return
		}
	}
}

// echo reads one line from a stream, sends it back and closes the stream.
func echo(conn net.Conn) {
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(eventTimeout))
	line := make([]byte, 100)
	n, err := conn.Read(line)
	for err == nil && line[n-1] != '\n' {
		var more int
		more, err = conn.Read(line[n:])
		n += more
	}
	_, _ = conn.Write(line[:n]) // exchangeLine detects errors
}

// exchangeLine opens a stream, sends a line and checks that the same line comes
// back.
func (e *endpoint) exchangeLine(to *endpoint, line string) error {
	conn, err := e.dial(to.addr, eventTimeout)
	if err != nil {
		return fmt.Errorf("dial: %w", err)
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(eventTimeout))
	if _, err := io.WriteString(conn, line+"\n"); err != nil {
		return fmt.Errorf("write to a stream: %w", err)
	}
	got, err := io.ReadAll(conn)
	if err != nil || string(got) != line+"\n" {
		return fmt.Errorf("a stream echoed %q, want %q: %v", got, line, err)
	}
	return nil
}

// emptyNodeNames checks that a NodeAwareTransport accepts addresses without a
// node name. It also checks WriteTo and DialTimeout, which have no parameter
// for the name.
func emptyNodeNames(pair *transports) error {
	if _, ok := pair.a.Transport.(memberlist.NodeAwareTransport); !ok {
		return nil
	}
	nameless := memberlist.Address{Addr: pair.b.addr.Addr}
	if _, err := deliver(pair.a, pair.b, nameless, "to an address", nil); err != nil {
		return fmt.Errorf("WriteToAddress: %w", err)
	}
	// The struct hides WriteToAddress and DialAddressTimeout, so that the
	// endpoint calls WriteTo and DialTimeout.
	notAware := &endpoint{Transport: struct{ memberlist.Transport }{pair.a.Transport}, name: "a"}
	for _, from := range []*endpoint{pair.a, notAware} {
		conn, err := from.dial(nameless, eventTimeout)
		if err != nil {
			return fmt.Errorf("dial: %w", err)
		}
		defer conn.Close()
	}
	_, err := deliver(notAware, pair.b, pair.b.addr, "by WriteTo", map[string]bool{"to an address": true})
	return err
}
