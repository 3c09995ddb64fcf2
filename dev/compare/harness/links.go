package harness

import (
	"errors"
	"math/rand/v2"
	"net"
	"sync"
	"time"
)

// Links can cut the outgoing links of a node. Datagrams over a cut link are
// lost without an error, and streams over it cannot be opened. The zero value
// cuts no links. Links is safe for concurrent use.
type Links struct {
	Loss float64 // probability that any other datagram is lost; constant

	mu      sync.Mutex
	packets map[string]bool // addresses "ip:port" to which datagrams are lost; the key "" means all addresses
	streams map[string]bool // addresses to which no stream can be opened, in the same form
}

// CutPackets drops datagrams to the given addresses. Without arguments it drops
// all datagrams.
func (l *Links) CutPackets(to ...string) { l.cut(&l.packets, to) }

// CutStreams prevents opening streams to the given addresses. Without arguments
// it prevents opening any stream.
func (l *Links) CutStreams(to ...string) { l.cut(&l.streams, to) }

// Mend restores all links.
func (l *Links) Mend() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.packets, l.streams = nil, nil
}

// cut adds addresses to a set: l.packets or l.streams.
func (l *Links) cut(set *map[string]bool, to []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if *set == nil {
		*set = make(map[string]bool)
	}
	if len(to) == 0 {
		to = []string{""}
	}
	for _, addr := range to {
		(*set)[addr] = true
	}
}

// errCut is returned when a stream is opened over a cut link.
var errCut = errors.New("the link is cut")

// Write calls send, which sends a datagram. If the link is cut, it returns no
// error, but does not call send.
func (l *Links) Write(to string, send func() (time.Time, error)) (time.Time, error) {
	l.mu.Lock()
	lost := l.packets[""] || l.packets[to]
	l.mu.Unlock()
	if lost || rand.Float64() < l.Loss {
		return time.Now(), nil
	}
	return send()
}

// Dial calls dial, which opens a stream. If the link is cut, it returns an
// error instead.
func (l *Links) Dial(to string, dial func() (net.Conn, error)) (net.Conn, error) {
	l.mu.Lock()
	refused := l.streams[""] || l.streams[to]
	l.mu.Unlock()
	if refused {
		return nil, errCut
	}
	return dial()
}
