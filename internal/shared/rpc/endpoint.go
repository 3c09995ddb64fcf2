package rpc

import (
	"context"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/memberlist/memberlist/internal/logging"
)

// Network reaches other members by their names. Messages may be lost.
type Network interface {
	// IsMember reports whether a member is alive.
	IsMember(name string) bool
	// Send sends a message in a packet if it is short, and otherwise over a
	// stream, in the background.
	Send(to string, msg []byte)
	// Stream sends a message over a stream, and waits for its acknowledgement.
	// ErrGone means that no process of the member can answer.
	Stream(ctx context.Context, to string, msg []byte) error
}

// Options are the settings of an Endpoint.
type Options struct {
	Self    string               // the name of this member
	Process uint64               // random; another one after a restart
	Uptime  func() time.Duration // since this process began to receive
	Closing context.Context      // ends all calls, and the contexts of handlers
	Network Network
	Log     *logging.Limiter
	Dropped func() // counts a request for which there was no room

	// TakesPacket reports whether a message is sent in a packet. reliable is
	// true if packets have failed for it.
	TakesPacket func(msg []byte, reliable bool) bool
}

// Endpoint calls other members, and handles their requests. It is safe for
// concurrent use.
type Endpoint struct {
	opts    Options
	buffers sync.Pool // of *[]byte, for requests

	mu         sync.Mutex
	lastNumber uint64              // the number of the latest call
	calls      map[uint64]*call    // those that wait for a response, by number
	handlers   map[string]*handler // by query; never removed
	history    history
}

// New returns an Endpoint without handlers.
func New(o Options) *Endpoint {
	return &Endpoint{
		opts:       o,
		buffers:    sync.Pool{New: func() any { return new([]byte) }},
		lastNumber: rand.Uint64(), // others may remember the numbers of an earlier process
		calls:      make(map[uint64]*call),
		handlers:   make(map[string]*handler),
	}
}

// Receive handles a message for which IsMessage is true. It keeps parts of msg.
func (e *Endpoint) Receive(msg []byte) {
	switch h, body, ok := decodeHeader(msg); {
	case !ok:
	case h.kind == kindRequest:
		if r, ok := decodeRequest(body); ok {
			e.receiveRequest(h.id, r)
		}
	case h.kind == kindResponse:
		if r, ok := decodeResponse(body); ok {
			e.receiveResponse(h.id, r)
		}
	}
}
