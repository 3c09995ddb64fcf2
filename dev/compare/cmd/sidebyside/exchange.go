package main

import (
	"fmt"
	"io"
	"net"
	"sync"
	"time"

	"github.com/memberlist/memberlist/dev/compare/harness"
	"github.com/memberlist/memberlist/internal/core/wire"
)

// pushPullBenchmarks returns the benchmarks of push/pulls and of the method
// Members.
func pushPullBenchmarks() (all []benchmark) {
	for _, c := range []struct {
		name        string
		members     int
		compression compression
		minCPURatio float64
	}{
		{"push/pull of 1000 members", 1000, uncompressed, 0},
		{"push/pull of 1000 members, compressed", 1000, lzwCompressed, 0},
		{"push/pull of 10000 members", 10000, uncompressed, 8},
		{"push/pull of 10000 members, compressed", 10000, lzwCompressed, 2},
	} {
		all = append(all, benchmark{
			name: c.name,
			quantities: []quantity{
				{name: ": CPU", unit: "ms CPU", minRatio: c.minCPURatio},
				{name: ": size of the reply", unit: "KB", maxVsReference: 1.1},
			},
			run: func(library harness.Kind) ([]float64, error) {
				return measurePushPulls(library, c.members, c.compression)
			},
		})
	}
	for _, members := range []int{100, 1000, 10000} {
		all = append(all, benchmark{
			name:       fmt.Sprintf("push/pull of %d members, compressed, between nodes of the same library", members),
			quantities: []quantity{{name: ": CPU", unit: "ms CPU"}, {name: ": size of the reply", unit: "KB"}},
			run: func(library harness.Kind) ([]float64, error) {
				return measurePushPulls(library, members, libraryDefault)
			},
		})
	}
	return append(all, benchmark{
		name: "Members() of 10000", quantities: []quantity{{unit: "µs CPU"}}, run: listMembers,
	}, benchmark{
		name: "Members() of 10000 after each change", quantities: []quantity{{name: ", with the change", unit: "µs CPU"}}, run: changeAndListMembers,
	})
}

// compression is the compression of a push/pull.
type compression int

const (
	uncompressed   compression = iota
	lzwCompressed              // both libraries support LZW
	libraryDefault             // as between two nodes of the same library: Snappy for ours, LZW for the reference
)

// newPopulatedNode returns a node that knows the given number of other members,
// and a push/pull request that lists them. merged counts the push/pulls that
// the node has processed.
func newPopulatedNode(library harness.Kind, members int, c compression) (n harness.ManualNode, merged *harness.Counter, request []byte, err error) {
	return newPopulatedNodeWith(harness.Hook{}, library, members, c)
}

// newPopulatedNodeWith is newPopulatedNode for a node that also calls the
// functions in hook.
func newPopulatedNodeWith(hook harness.Hook, library harness.Kind, members int, c compression) (n harness.ManualNode, merged *harness.Counter, request []byte, err error) {
	merged = harness.NewCounter()
	hook.Merged = merged.Count
	s := idleSettings()
	s.Compress, s.Hook = c != uncompressed, &hook
	n, _, err = newManualNode(library, s)
	if err != nil {
		return nil, nil, nil, err
	}
	request, err = pushPullRequest(library, members, c)
	if err == nil {
		_, err = pushPull(n, merged, request)
	}
	if listed := n.Listed(); err == nil && listed != members+1 {
		err = fmt.Errorf("the node has %d members, want %d", listed, members+1)
	}
	return n, merged, request, err
}

// pushPullRequest returns a request that lists the given number of members.
func pushPullRequest(library harness.Kind, members int, c compression) ([]byte, error) {
	state := wire.State{User: []byte("state")} // without it, the node would not call hook.Merged
	for i := range members {
		state.Rows = append(state.Rows, wire.Row{
			Name: nameOf(i), Addr: addrOf(i), Port: 7946, Meta: metaOf(i), Incarnation: 1, Vsn: protocolVersions,
		})
	}
	var frame wire.Frame
	if c != uncompressed {
		frame.Compress = new(wire.Compressor) // LZW by default
	}
	if c == libraryDefault && library == harness.Ours {
		state.Features, frame.Compress.Algorithm = wire.FeatureSnappy, wire.Snappy
	}
	return frame.AppendStream(nil, nil, state.Append(nil))
}

// pushPull sends a push/pull request to a node and waits until the node has
// processed it. It returns the size of the reply in bytes.
func pushPull(n harness.ManualNode, merged *harness.Counter, request []byte) (replySize int, err error) {
	merged.Expect(1)
	conn := &requestConn{request: request, closed: make(chan struct{})}
	n.Connect(conn)
	if err := merged.Wait(clusterTimeout); err != nil {
		return 0, err
	}
	if err := harness.Await(conn.closed, clusterTimeout, "end of the stream"); err != nil {
		return 0, err
	}
	return conn.replySize, nil
}

// measurePushPulls measures push/pulls of a node that already knows all members
// in the request. It returns the CPU time in milliseconds and the size of the
// reply in kilobytes.
func measurePushPulls(library harness.Kind, members int, c compression) ([]float64, error) {
	n, merged, request, err := newPopulatedNode(library, members, c)
	if err != nil {
		return nil, err
	}
	defer n.Shutdown()
	pushPulls := 200000 / members // each benchmark transfers 200,000 members in total
	var replySize int
	cpu, err := measureCPU(func() (err error) {
		for range pushPulls {
			if replySize, err = pushPull(n, merged, request); err != nil {
				return err
			}
		}
		return nil
	})
	return []float64{milliseconds(cpu) / float64(pushPulls), float64(replySize) / 1000}, err
}

// listMembers measures calls of Members while the members do not change.
func listMembers(library harness.Kind) ([]float64, error) {
	n, _, _, err := newPopulatedNode(library, 10000, uncompressed)
	if err != nil {
		return nil, err
	}
	defer n.Shutdown()
	const calls = 3000
	cpu, err := measureCPU(func() error {
		for range calls {
			n.Listed() // calls Members
		}
		return nil
	})
	return []float64{microseconds(cpu) / calls}, err
}

// changeAndListMembers changes the metadata of a member before each call of
// Members. It measures the change and the call together, because a library can
// update the list in either of them.
func changeAndListMembers(library harness.Kind) ([]float64, error) {
	const members, changes = 10000, 2000
	updated := harness.NewCounter()
	n, _, _, err := newPopulatedNodeWith(harness.Hook{Updated: updated.Count}, library, members, uncompressed)
	if err != nil {
		return nil, err
	}
	defer n.Shutdown()
	packets := make([]any, changes)
	for i := range packets {
		packet, err := plainPacket((&wire.Alive{
			Incarnation: 2, Node: nameOf(i), Addr: addrOf(i), Port: 7946, Meta: []byte("changed"), Vsn: protocolVersions,
		}).Append(nil))
		if err != nil {
			return nil, err
		}
		packets[i] = n.Packet(packet)
	}
	cpu, err := measureCPU(func() error {
		for _, packet := range packets {
			updated.Expect(1)
			n.Feed(packet)
			if err := updated.Wait(clusterTimeout); err != nil {
				return err
			}
			n.Listed() // calls Members
		}
		return nil
	})
	return []float64{microseconds(cpu) / changes}, err
}

// requestConn is a connection on which a node receives one request. It discards
// the reply and counts its bytes.
type requestConn struct {
	request   []byte // the part that the node has not read yet
	replySize int    // in bytes
	closed    chan struct{}
	closeOnce sync.Once
}

func (c *requestConn) Read(b []byte) (int, error) {
	if len(c.request) == 0 {
		return 0, io.EOF
	}
	n := copy(b, c.request)
	c.request = c.request[n:]
	return n, nil
}

func (c *requestConn) Write(b []byte) (int, error) {
	c.replySize += len(b)
	return len(b), nil
}

func (c *requestConn) Close() error {
	c.closeOnce.Do(func() { close(c.closed) })
	return nil
}

func (c *requestConn) LocalAddr() net.Addr {
	return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 7946}
}

func (c *requestConn) RemoteAddr() net.Addr {
	return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 9), Port: 7946}
}

func (c *requestConn) SetDeadline(time.Time) error      { return nil }
func (c *requestConn) SetReadDeadline(time.Time) error  { return nil }
func (c *requestConn) SetWriteDeadline(time.Time) error { return nil }
