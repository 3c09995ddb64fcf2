package stream

import (
	"slices"
	"sync"
	"time"

	"github.com/memberlist/memberlist/internal/core/swim"
)

const (
	// IdleTimeout is how long a connection to another node is kept for the next
	// user message. It is half the default TCPTimeout, after which the other
	// node closes the connection.
	IdleTimeout = 5 * time.Second
	// idleGrace is how much longer the receiver keeps the connection, so that
	// the receiver does not close it while the sender uses it again.
	idleGrace = 5 * time.Second
	// maxIdle is the maximum number of idle connections, and maxIdlePerPeer the
	// maximum number to one node. The second is the number of streams that
	// package link uses side by side. The first is a quarter of the 1,024 files
	// that some systems let a process open.
	maxIdle        = 256
	maxIdlePerPeer = 64
)

// idleConns contains the connections that wait for the next user message. The
// zero value is empty.
type idleConns struct {
	mu        sync.Mutex // no other lock is taken while it is held
	conns     []idleConn // the most recently used connection is the last one
	timer     *time.Timer
	timerRuns bool
	closed    bool
}

type idleConn struct {
	to    swim.Peer
	conn  *dialed
	since time.Time // when it became idle
}

// take returns the most recently used connection to a node, or nil.
func (p *idleConns) take(to swim.Peer) *dialed {
	p.mu.Lock()
	defer p.mu.Unlock()
	for i, x := range slices.Backward(p.conns) {
		if x.to == to {
			p.conns = slices.Delete(p.conns, i, i+1)
			return x.conn
		}
	}
	return nil
}

// put keeps a connection for the next message. If there are too many
// connections to the same node, or in total, it closes the oldest of them.
func (p *idleConns) put(to swim.Peer, c *dialed) {
	now := time.Now()
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		c.endLater()
		return
	}
	same, oldest := 0, 0 // number of connections to the same node, and index of the oldest of them
	for i, x := range slices.Backward(p.conns) {
		if x.to == to {
			same, oldest = same+1, i
		}
	}
	if same >= maxIdlePerPeer || len(p.conns) >= maxIdle {
		if same < maxIdlePerPeer {
			oldest = 0 // the oldest connection to any node
		}
		p.conns[oldest].conn.endLater()
		p.conns = slices.Delete(p.conns, oldest, oldest+1)
	}
	p.conns = append(p.conns, idleConn{to, c, now})
	if !p.timerRuns {
		p.startTimer(IdleTimeout)
	}
}

// startTimer makes the timer call expire after d. The lock must be held.
func (p *idleConns) startTimer(d time.Duration) {
	p.timerRuns = true
	if p.timer == nil {
		p.timer = time.AfterFunc(d, p.expire)
	} else {
		p.timer.Reset(d)
	}
}

// expire closes the connections that were not used for IdleTimeout.
func (p *idleConns) expire() {
	now := time.Now()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.remove(func(x idleConn) bool { return now.Sub(x.since) >= IdleTimeout })
	p.timerRuns = false
	if len(p.conns) > 0 {
		p.startTimer(IdleTimeout - now.Sub(p.conns[0].since))
	}
}

// drop closes the connections to the address of a peer.
func (p *idleConns) drop(to swim.Peer) {
	at := addressKey(to)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.remove(func(x idleConn) bool { return addressKey(x.to) == at })
}

// close closes all idle connections. From then on, put closes connections at
// once.
func (p *idleConns) close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closed = true
	p.remove(func(idleConn) bool { return true })
	if p.timer != nil {
		p.timer.Stop()
	}
}

// remove closes the connections for which match returns true. The lock must be
// held.
func (p *idleConns) remove(match func(idleConn) bool) {
	p.conns = slices.DeleteFunc(p.conns, func(x idleConn) bool {
		if !match(x) {
			return false
		}
		x.conn.endLater()
		return true
	})
}
