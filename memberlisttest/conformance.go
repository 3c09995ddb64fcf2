package memberlisttest

import (
	"context"
	"errors"
	"fmt"
	"net"
	"runtime/pprof"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/memberlist/memberlist"
)

// Durations in the transport tests. The tests run in real time, so the timeouts
// are long enough for a busy machine.
const (
	eventTimeout   = 20 * time.Second       // maximum time until an expected event happens
	cleanupTimeout = 5 * time.Second        // maximum time for the Shutdown after a test
	resendInterval = 50 * time.Millisecond  // time after which a lost datagram is sent again
	shortDelay     = 50 * time.Millisecond  // for short pauses and for deadlines that must expire
	pollInterval   = 10 * time.Millisecond  // time between two checks of a condition; short, because many steps wait for one
	idlePeriod     = 100 * time.Millisecond // time in which a transport must not deliver anything after Shutdown
)

// TestTransport tests whether a transport conforms to the documentation of
// memberlist.Transport. It also tests NodeAwareTransport and
// IngestionAwareTransport, if the transport implements them.
//
// For each subtest it calls the function pair, which must return two new
// transports that can reach each other, for nodes with the names "a" and "b".
// TestTransport shuts down the transports. The function must use t.Cleanup for
// any other cleanup.
//
// It tests that:
//
//   - the advertised address and the source address of datagrams are reachable;
//   - datagrams of up to 1,400 bytes arrive complete and with correct
//     timestamps; some of them may be lost;
//   - larger datagrams and empty ones are refused, lost or delivered
//     unmodified;
//   - the buffer of a received datagram is not reused;
//   - all methods are safe for concurrent use (run the test with the race
//     detector);
//   - streams are bidirectional, ordered and complete, even if the sender
//     closes them right after a Write;
//   - streams support deadlines, even if they are set during a Read;
//   - dialing an unreachable node fails within the timeout;
//   - Shutdown returns promptly, may be called repeatedly, stops all deliveries
//     and ends all goroutines;
//   - IngestPacket and IngestStream deliver their data unchanged;
//   - the node name in an Address may be empty.
//
// The test takes a few seconds of real time. It must not be called in a
// synctest bubble, because it uses t.Run.
func TestTransport(t *testing.T, pair func(t *testing.T) (a, b memberlist.Transport)) {
	t.Helper()
	for _, c := range checks() {
		t.Run(c.name, func(t *testing.T) {
			waitForGoroutines := trackGoroutines()
			t.Cleanup(func() { // runs last, after the cleanup functions of pair
				if err := waitForGoroutines(); err != nil {
					t.Error(err)
				}
			})
			a, b := pair(t)
			if err := c.run(a, b); err != nil {
				t.Error(err)
			}
		})
	}
}

// check is a subtest of TestTransport.
type check struct {
	name string
	f    func(*transports) error
}

// checks returns the subtests of TestTransport.
func checks() []check {
	return []check{
		{"datagrams", datagrams},
		{"large datagrams", largeDatagrams},
		{"empty datagrams", emptyDatagrams},
		{"packet buffers are not reused", buffersAreNotReused},
		{"concurrent use", concurrentUse},
		{"streams", streams},
		{"data before Close", dataBeforeClose},
		{"deadlines", deadlines},
		{"closing a stream unblocks reads", closeUnblocksReads},
		{"backlog", backlog},
		{"dialing an unreachable node", dialUnreachable},
		{"no deliveries after Shutdown", noDeliveriesAfterShutdown},
		{"Shutdown with full channels", shutdownWithFullChannels},
		{"ingestion", ingestion},
		{"empty node names", emptyNodeNames},
	}
}

// run runs the check with two transports and shuts them down.
func (c check) run(a, b memberlist.Transport) error {
	pair := &transports{a: newEndpoint("a", a), b: newEndpoint("b", b)}
	defer pair.shutdown()
	for _, e := range []*endpoint{pair.a, pair.b} {
		if e.addrErr != nil {
			return fmt.Errorf("FinalAdvertiseAddr of %s: %w", e.name, e.addrErr)
		}
	}
	return c.f(pair)
}

// transports is the pair of transports under test.
type transports struct {
	a, b *endpoint
}

// shutdown shuts down both transports and discards the data in their channels.
func (pair *transports) shutdown() {
	for _, e := range []*endpoint{pair.a, pair.b} {
		_ = within(cleanupTimeout, "Shutdown", e.Shutdown) // other checks test the errors of Shutdown
		e.drain()
	}
}

// endpoint is a transport under test, with its address and its channels.
type endpoint struct {
	memberlist.Transport
	name    string
	addr    memberlist.Address // the advertised address
	addrErr error              // not nil if FinalAdvertiseAddr failed or returned an invalid address
	packets <-chan *memberlist.Packet
	streams <-chan net.Conn
}

// newEndpoint returns the endpoint of a transport. It calls FinalAdvertiseAddr,
// PacketCh and StreamCh only once, as memberlist does.
func newEndpoint(name string, tr memberlist.Transport) *endpoint {
	e := &endpoint{Transport: tr, name: name}
	ip, port, err := tr.FinalAdvertiseAddr("", 0)
	switch {
	case err != nil:
		e.addrErr = err
	case len(ip) != net.IPv4len && len(ip) != net.IPv6len:
		e.addrErr = fmt.Errorf("IP address with %d bytes, want 4 or 16", len(ip))
	case port <= 0 || port > 65535:
		e.addrErr = fmt.Errorf("invalid port %d", port)
	}
	e.addr = memberlist.Address{Addr: net.JoinHostPort(ip.String(), strconv.Itoa(port)), Name: name}
	e.packets, e.streams = tr.PacketCh(), tr.StreamCh()
	return e
}

// write sends a datagram and returns the time of sending. Like memberlist, it
// calls WriteToAddress if the transport has this method, and WriteTo otherwise.
func (e *endpoint) write(text string, to memberlist.Address) (time.Time, error) {
	if aware, ok := e.Transport.(memberlist.NodeAwareTransport); ok {
		return aware.WriteToAddress([]byte(text), to)
	}
	return e.WriteTo([]byte(text), to.Addr)
}

// dial opens a stream. Like memberlist, it calls DialAddressTimeout if the
// transport has this method, and DialTimeout otherwise.
func (e *endpoint) dial(to memberlist.Address, timeout time.Duration) (net.Conn, error) {
	if aware, ok := e.Transport.(memberlist.NodeAwareTransport); ok {
		return aware.DialAddressTimeout(to, timeout)
	}
	return e.DialTimeout(to.Addr, timeout)
}

// next returns the next received datagram, or nil if none arrives within wait.
func (e *endpoint) next(wait time.Duration) *memberlist.Packet {
	timer := time.NewTimer(wait)
	defer timer.Stop()
	select {
	case p := <-e.packets: // nil if the channel is closed
		return p
	case <-timer.C:
		return nil
	}
}

// drain discards the datagrams in the packet channel, and closes the streams in
// the stream channel.
func (e *endpoint) drain() {
	for len(e.packets) > 0 {
		<-e.packets
	}
	for len(e.streams) > 0 {
		if conn := <-e.streams; conn != nil {
			_ = conn.Close()
		}
	}
}

// accept waits for an incoming stream.
func (e *endpoint) accept() (net.Conn, error) {
	timer := time.NewTimer(eventTimeout)
	defer timer.Stop()
	select {
	case conn := <-e.streams:
		if conn != nil {
			return conn, nil
		}
		return nil, errors.New("StreamCh is closed")
	case <-timer.C:
		return nil, fmt.Errorf("a dialed stream has not arrived after %v", eventTimeout)
	}
}

// within calls f and returns its error. If f takes longer than d, within
// returns an error that begins with the given description of f.
func within(d time.Duration, what string, f func() error) error {
	done := make(chan error, 1)
	go func() { done <- f() }()
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case err := <-done:
		return err
	case <-timer.C:
		return fmt.Errorf("%s has not returned after %v", what, d)
	}
}

// lastTestID is the last value that trackGoroutines has used for its label.
var lastTestID atomic.Int64

// trackGoroutines finds goroutines that a test has started and not ended. It
// must be called when the test begins. The returned function waits until the
// goroutines of the test have ended. It returns an error after eventTimeout.
//
// The goroutines are recognized by a pprof label with a unique value. The
// current goroutine gets this label, and new goroutines inherit it.
func trackGoroutines() func() error {
	const key = "memberlisttest"
	value := strconv.FormatInt(lastTestID.Add(1), 10)
	pprof.SetGoroutineLabels(pprof.WithLabels(context.Background(), pprof.Labels(key, value)))
	return func() error {
		pprof.SetGoroutineLabels(context.Background()) // removes the label from the current goroutine
		label := fmt.Sprintf("%q:%q", key, value)
		deadline := time.Now().Add(eventTimeout)
		for {
			stacks := labeledStacks(label)
			if stacks == "" {
				return nil
			}
			if time.Now().After(deadline) {
				return fmt.Errorf("goroutines still running after Shutdown:\n%s", stacks)
			}
			time.Sleep(pollInterval)
		}
	}
}

// labeledStacks returns the stacks of all goroutines with a pprof label. The
// label has the form "key":"value", as in the text of a goroutine profile.
func labeledStacks(label string) string {
	var profile strings.Builder
	if err := pprof.Lookup("goroutine").WriteTo(&profile, 1); err != nil { // 1 selects the text format
		return err.Error()
	}
	var found []string
	for stack := range strings.SplitSeq(profile.String(), "\n\n") {
		if strings.Contains(stack, label) {
			found = append(found, stack)
		}
	}
	return strings.Join(found, "\n\n")
}
