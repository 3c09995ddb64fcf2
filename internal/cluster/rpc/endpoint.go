package rpc

import (
	"context"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/link"
	"github.com/memberlist/memberlist/internal/util/logging"
)

// Link is the part of link.Link that reaches other members by their names.
type Link interface {
	// Member returns a living member.
	Member(name string) (m link.Member, ok bool)
	// Send sends a message. Its Done is called if it takes a stream.
	Send(link.Message) (takesStream bool)
	// PacketsPass returns false if a member answers only over streams.
	PacketsPass(name string) bool
	// Doubt is called if a member has not answered in time.
	Doubt(name string)
	// RoundTrip returns the round trip to a member, including queueing delay.
	RoundTrip(name string) time.Duration
}

// Options are the settings of an Endpoint.
type Options struct {
	Self    string               // the name of this member
	Process uint64               // random; another one after a restart
	Uptime  func() time.Duration // since this process began to receive
	Closing context.Context      // ends all calls, and the contexts of handlers
	Link    Link
	Log     *logging.Limiter
	Dropped func() // counts a request for which there was no room

	// Extract returns the handler's context for a request with headers.
	Extract func(ctx context.Context, headers map[string]string) context.Context
	// ErrorNames returns HandlerError.Names for an error of a handler.
	ErrorNames func(error) []string
}

// Endpoint calls other members, and handles their requests. It is safe for
// concurrent use.
type Endpoint struct {
	opts    Options
	buffers buffers

	mu         sync.Mutex          // is not held while the Link is called
	lastNumber uint64              // the number of the latest call
	calls      map[uint64]*call    // those that wait for a response, by number
	slots      map[string]slots    // of the members with calls in progress
	handlers   map[string]*handler // by query; never removed

	history      history
	sendingBytes int // total length of the responses that the link has
}

// New returns an Endpoint without handlers.
func New(o Options) *Endpoint {
	return &Endpoint{
		opts:       o,
		lastNumber: rand.Uint64(), // others may remember the numbers of an earlier process
		calls:      make(map[uint64]*call),
		slots:      make(map[string]slots),
		handlers:   make(map[string]*handler),
		history:    history{lasting: lastingRequests},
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
