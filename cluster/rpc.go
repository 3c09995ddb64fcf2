package cluster

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"runtime/debug"
	"strings"
	"sync"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/shared/replica"
)

const (
	// callTimeout applies to calls whose context has no deadline.
	callTimeout = 10 * time.Second
	// A request is repeated if no response has arrived after packetRetry or
	// streamRetry. This depends on whether it was sent in a packet or over a
	// stream.
	packetRetry = 250 * time.Millisecond
	streamRetry = 2 * time.Second
	// packetTries is how often a short request is sent in a packet before it is
	// sent over a stream.
	packetTries = 3
	// repeatFor is how long a request is repeated. It must be shorter than
	// requestTTL. Otherwise the receiver could forget the request and run the
	// handler again.
	repeatFor = requestTTL / 2
	// requestTTL is how long the receiver remembers a request and its response.
	// If the request is repeated, it sends the same response again. The context
	// of a handler has the same timeout.
	requestTTL = 30 * time.Second
	// maxHandlers is the maximum number of requests of one query that are
	// handled at once.
	maxHandlers = 256
	// maxRequests is the maximum number of requests that are remembered. When
	// it is reached, new requests are dropped.
	maxRequests = 1 << 18
	// maxResponseBytes is the maximum total size of the remembered responses.
	// Above it, the oldest responses are discarded. Their requests are still
	// remembered, so that no handler runs twice.
	maxResponseBytes = 16 << 20
	// maxErrorText is the maximum length of an error text in a response.
	maxErrorText = 1024
)

// The kinds of messages; see package replica for the others.
//
//	request  = name of the sender, id of 8 bytes, name of the query, value, [process]
//	response = name of the sender, id of 8 bytes, status, value
//
// process is that of the receiver, in 8 bytes. Members of commit 499da43 neither
// send nor read it.
const (
	kindRequest  = 8
	kindResponse = 9
)

// isQuery reports whether a message without its prefix is a request or a response.
func isQuery(msg []byte) bool {
	return len(msg) > 0 && (msg[0] == kindRequest || msg[0] == kindResponse)
}

// The status of a response.
const (
	statusOK        = 0
	statusError     = 1 // the value is the text of the error
	statusNoHandler = 2
	statusRestarted = 3 // the request names another process; the value is an encoded otherProcess
)

// handlerFunc handles a request of the member from. Request and response are
// encoded.
type handlerFunc func(ctx context.Context, from string, data []byte) ([]byte, error)

// handler is the registered handler of a query.
type handler struct {
	query   string
	f       handlerFunc
	running int // number of calls of f that have not returned; guarded by rpc.mu
}

// rpc sends requests to other members, and handles requests of other members.
type rpc struct {
	node    *Node
	buffers sync.Pool // of *[]byte, for requests

	mu            sync.Mutex
	lastID        uint64 // of a call
	calls         map[uint64]*call
	handlers      map[string]*handler // by query
	requests      map[requestKey]*request
	order         []requestKey // the keys of requests, oldest first
	responses     []*request   // requests with a response, in the order of the responses; some may have expired
	responseBytes int          // total size of the responses
	lastRequest   time.Time    // when the latest request was received
	keepUntil     time.Time    // no request is removed before; see noteRequest
}

// call is a request that waits for its response.
type call struct {
	member string
	done   chan result // receives one result; sending it does not block
}

// result is the response to a call, or the error with which the call has
// failed.
type result struct {
	data []byte
	err  error
}

// requestKey identifies a request of another member.
type requestKey struct {
	from string
	id   uint64
}

// request is a request of another member, with its response.
type request struct {
	receivedAt time.Time // zero when the request has expired and is no longer in rpc.requests
	response   []byte    // nil while the handler runs, and after the response was discarded
}

func (r *rpc) init(n *Node) {
	r.node, r.buffers.New = n, func() any { return new([]byte) }
	r.lastID = rand.Uint64() // random, because other members may remember requests from before a restart
	r.calls, r.handlers, r.requests = make(map[uint64]*call), make(map[string]*handler), make(map[requestKey]*request)
}

// handle registers the handler of a query.
func (r *rpc) handle(query string, f handlerFunc) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.handlers[query] != nil {
		return fmt.Errorf("%w: query %q has a handler", ErrInvalidName, query)
	}
	r.handlers[query] = &handler{query: query, f: f}
	return nil
}

// call sends a request to a member and waits for the response. query is the
// name of the query, and data is the encoded request.
func (r *rpc) call(ctx context.Context, member, query string, data []byte) ([]byte, error) {
	if len(data) > replica.MaxValue {
		return nil, fmt.Errorf("%w: the request has %d bytes, and the maximum is %d", memberlist.ErrMessageTooLarge, len(data), replica.MaxValue)
	}
	if _, ok := ctx.Deadline(); !ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, callTimeout)
		defer cancel()
	}
	if member == r.node.conf.Name {
		return r.callSelf(ctx, query, data)
	}
	process, err := r.node.waitCallable(ctx, member)
	if err != nil {
		return nil, err
	}
	for {
		begun := time.Now()
		response, err := r.callProcess(ctx, member, process, query, data)
		other, restarted := err.(otherProcess)
		switch {
		case !restarted:
			return response, err
		case other.uptime <= time.Since(begun) || other.process == process: // the previous process may have run the handler
			return nil, fmt.Errorf("%w: %s has restarted", ErrMemberGone, member)
		}
		process = other.process
	}
}

// otherProcess is the result of a request that has reached another process than
// the one that it names.
type otherProcess struct {
	process uint64
	uptime  time.Duration
}

func (otherProcess) Error() string { return "the member has restarted" }

func (p otherProcess) encode() []byte {
	return binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64(nil, p.process), uint64(p.uptime))
}

// callProcess sends a request that only one process of a member accepts.
func (r *rpc) callProcess(ctx context.Context, member string, process uint64, query string, data []byte) ([]byte, error) {
	id, c := r.begin(member)
	defer r.forget(id)
	msg := r.buffers.Get().(*[]byte)
	*msg = appendString(append((*msg)[:0], r.header(kindRequest, id)...), query)
	*msg = binary.LittleEndian.AppendUint64(appendString(*msg, data), process)
	ended := make(chan struct{})
	defer close(ended)
	sending, abort := context.WithCancel(r.node.closing)
	go func() {
		defer abort()
		defer r.buffers.Put(msg)
		r.sendRepeatedly(sending, ended, member, *msg)
	}()
	response, err := r.wait(ctx, member, c.done)
	if err != nil { // a response often overtakes the acknowledgement of its request, and abort would close the connection
		abort()
	}
	return response, err
}

// wait waits for the response of a member.
func (r *rpc) wait(ctx context.Context, member string, done <-chan result) ([]byte, error) {
	select {
	case res := <-done:
		return res.data, res.err
	case <-r.node.closing.Done():
		return nil, memberlist.ErrShutdown
	case <-ctx.Done():
		if errors.Is(ctx.Err(), context.DeadlineExceeded) {
			return nil, fmt.Errorf("%w from %s", ErrNoResponse, member)
		}
		return nil, ctx.Err()
	}
}

// sendRepeatedly sends a request again and again until the call has ended, but at
// most for repeatFor. A short request is sent in packets first, and then over
// streams.
func (r *rpc) sendRepeatedly(ctx context.Context, ended <-chan struct{}, member string, msg []byte) {
	begun := time.Now()
	for try := 0; !isClosed(ended) && time.Since(begun) < repeatFor; try++ {
		to, pause := r.node.memberNode(member), packetRetry
		switch {
		case to == nil:
			return
		case r.node.takesPacket(msg, try >= packetTries):
			_ = r.node.list.Load().SendBestEffort(to, msg)
		default:
			_ = r.node.sendOverStream(ctx, to, msg)
			pause = streamRetry
		}
		select {
		case <-time.After(pause):
		case <-ended:
		}
	}
}

// waitCallable returns the process of a member, or an error if it cannot be
// called. A member that has just joined needs a moment to announce that it uses
// this package. So waitCallable waits for that, for up to replica.JoinDelay.
func (n *Node) waitCallable(ctx context.Context, name string) (process uint64, err error) {
	for begun := time.Now(); ; {
		process, err := n.checkCallable(name)
		unannounced := errors.Is(err, ErrNoHandler)
		if !unannounced || time.Since(begun) >= replica.JoinDelay || ctx.Err() != nil {
			return process, err
		}
		time.Sleep(replica.JoinDelay / 50)
	}
}

// checkCallable is waitCallable without waiting.
func (n *Node) checkCallable(name string) (process uint64, err error) {
	n.mu.RLock()
	defer n.mu.RUnlock()
	switch peer, announced := n.store.Peer(name); {
	case n.closing.Err() != nil:
		return 0, memberlist.ErrShutdown
	case n.members[name] == nil:
		return 0, fmt.Errorf("%w: %.200s", ErrMemberGone, name)
	case !announced: // the member does not use this package, or has not announced it yet
		return 0, fmt.Errorf("%w: %s", ErrNoHandler, name)
	default:
		return peer.Process, nil
	}
}

// begin registers a call, so that its response can be received.
func (r *rpc) begin(member string) (id uint64, c *call) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.lastID++
	c = &call{member: member, done: make(chan result, 1)}
	r.calls[r.lastID] = c
	return r.lastID, c
}

// forget removes a call that has ended.
func (r *rpc) forget(id uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.calls, id)
}

// callSelf runs the handler of a query for a call from this node to itself.
// When ctx is done, callSelf returns even if the handler still runs.
func (r *rpc) callSelf(ctx context.Context, query string, data []byte) ([]byte, error) {
	self := r.node.conf.Name
	if r.node.closing.Err() != nil {
		return nil, memberlist.ErrShutdown
	}
	r.mu.Lock()
	h := r.handlers[query]
	busy := h != nil && h.running >= maxHandlers
	if h != nil && !busy {
		h.running++
	}
	r.mu.Unlock()
	switch {
	case h == nil:
		return nil, fmt.Errorf("%w: %s", ErrNoHandler, self)
	case busy:
		return nil, fmt.Errorf("%w: %d handlers are running", ErrNoResponse, maxHandlers)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	done := make(chan result, 1)
	data = bytes.Clone(data)
	go func() {
		defer r.handlerEnded(h)
		out, err := r.run(ctx, h, self, data)
		if err != nil {
			err = &memberlist.RemoteError{Text: err.Error()}
		}
		done <- result{bytes.Clone(out), err}
	}()
	return r.wait(ctx, self, done)
}

// handlerEnded records that a handler has returned.
func (r *rpc) handlerEnded(h *handler) {
	r.mu.Lock()
	defer r.mu.Unlock()
	h.running--
}

// run calls a handler. It returns an error if the handler panics, or if its
// response is too large.
func (r *rpc) run(ctx context.Context, h *handler, from string, data []byte) (out []byte, err error) {
	err = errors.New("the handler panicked") // replaced if h.f returns
	defer func() {
		if p := recover(); p != nil {
			r.node.log.Warn("panic "+h.query, "a query handler panicked", slog.String("query", h.query),
				slog.String("panic", fmt.Sprint(p)), slog.String("stack", string(debug.Stack())))
		}
	}()
	if out, err = h.f(ctx, from, data); err == nil && len(out) > replica.MaxValue {
		return nil, fmt.Errorf("the response is too large: it has %d bytes, and the maximum is %d", len(out), replica.MaxValue)
	}
	return out, err
}

// receive handles a request or a response. It keeps parts of msg.
func (r *rpc) receive(msg []byte) {
	kind, b := msg[0], msg[1:]
	from, b, ok := cutString(b)
	if !ok || len(from) > replica.MaxKey || len(b) < 8 { // a forged long name would fill r.requests
		return
	}
	id, b := binary.LittleEndian.Uint64(b), b[8:]
	if kind == kindResponse {
		r.receiveResponse(from, id, b)
		return
	}
	query, b, ok := cutString(b)
	if !ok {
		return
	}
	data, process, ok := cutBytes(b)
	switch own := r.node.store.Process; {
	case !ok:
	case len(process) >= 8 && binary.LittleEndian.Uint64(process) != own:
		self := otherProcess{own, time.Since(r.node.host.Load().since)}
		r.reply(from, appendString(append(r.header(kindResponse, id), statusRestarted), self.encode()))
	default:
		r.receiveRequest(requestKey{from, id}, query, data)
	}
}

// receiveResponse passes a response to the call that waits for it. body
// contains the status and the value.
func (r *rpc) receiveResponse(from string, id uint64, body []byte) {
	if len(body) < 1 {
		return
	}
	data, _, ok := cutBytes(body[1:])
	if !ok {
		return
	}
	var res result
	switch status := body[0]; {
	case status == statusOK:
		res.data = data
	case status == statusRestarted && len(data) >= 16:
		res.err = otherProcess{binary.LittleEndian.Uint64(data), time.Duration(binary.LittleEndian.Uint64(data[8:]))}
	case status == statusNoHandler:
		res = result{err: fmt.Errorf("%w: %s", ErrNoHandler, from)}
	default:
		res = result{err: &memberlist.RemoteError{Text: string(data)}}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if c := r.calls[id]; c != nil && c.member == from {
		c.done <- res
		delete(r.calls, id)
	}
}

// memberGone ends all calls to a member.
func (r *rpc) memberGone(name string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for id, c := range r.calls {
		if c.member == name {
			c.done <- result{err: fmt.Errorf("%w: %s", ErrMemberGone, name)}
			delete(r.calls, id)
		}
	}
}

// receiveRequest starts the handler of a new request. If it has received the
// request before, it sends the same response again. This time it uses a stream,
// because the first response may have been lost in a packet.
func (r *rpc) receiveRequest(key requestKey, query string, data []byte) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.noteRequest(time.Now())
	if req := r.requests[key]; req != nil {
		if req.response != nil {
			r.node.outbox.add(replica.Message{To: key.from, Msg: req.response})
		}
		return
	}
	h := r.handlers[query]
	if h == nil {
		r.reply(key.from, appendString(append(r.header(kindResponse, key.id), statusNoHandler), ""))
		return
	}
	r.expire()
	if h.running >= maxHandlers || len(r.requests) >= maxRequests {
		r.node.drop("queries", "too many requests") // the caller repeats the request
		return
	}
	req := &request{receivedAt: time.Now()}
	r.requests[key] = req
	r.order = append(r.order, key)
	h.running++
	go r.serve(key, req, h, data)
}

// noteRequest records that a request was received. After a long pause, the process
// may have been suspended. Copies of earlier requests may then wait in the buffers
// of the operating system, so these requests are remembered for a little longer.
// r.mu is held.
func (r *rpc) noteRequest(now time.Time) {
	if now.Sub(r.lastRequest) > requestTTL/2 {
		r.keepUntil = now.Add(streamRetry)
	}
	r.lastRequest = now
}

// expire removes requests that are older than requestTTL. r.mu is held.
func (r *rpc) expire() {
	for len(r.order) > 0 {
		req := r.requests[r.order[0]]
		if time.Since(req.receivedAt) <= requestTTL || time.Now().Before(r.keepUntil) {
			return
		}
		r.discardResponse(req)
		req.receivedAt = time.Time{} // if the handler still runs, keepResponse must not store its response
		delete(r.requests, r.order[0])
		r.order = r.order[1:]
	}
}

// serve runs the handler of a request and sends its response.
func (r *rpc) serve(key requestKey, req *request, h *handler, data []byte) {
	defer r.handlerEnded(h) // also if the handler calls runtime.Goexit
	ctx, cancel := context.WithTimeout(r.node.closing, requestTTL)
	defer cancel()
	out, err := r.run(ctx, h, key.from, data)
	msg := r.header(kindResponse, key.id)
	if err != nil {
		text := err.Error()
		msg = appendString(append(msg, statusError), strings.ToValidUTF8(text[:min(len(text), maxErrorText)], ""))
	} else {
		msg = appendString(append(msg, statusOK), out)
	}
	r.keepResponse(req, msg)
	r.node.send(key.from, msg)
}

// keepResponse stores the response to a request, in case the request is
// repeated. If the stored responses exceed maxResponseBytes, it discards the
// oldest ones.
func (r *rpc) keepResponse(req *request, msg []byte) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if req.receivedAt.IsZero() {
		return // the request has expired
	}
	req.response = msg
	r.responseBytes += len(msg)
	r.responses = append(r.responses, req)
	for r.responseBytes > maxResponseBytes || r.responses[0].response == nil { // nil: the request has expired
		r.discardResponse(r.responses[0])
		r.responses[0] = nil
		r.responses = r.responses[1:]
	}
}

// discardResponse removes the response to a request. r.mu is held.
func (r *rpc) discardResponse(req *request) {
	r.responseBytes -= len(req.response)
	req.response = nil
}

// reply sends a response in the background.
func (r *rpc) reply(to string, msg []byte) {
	r.node.tasks.start(func() { r.node.send(to, msg) })
}

// header returns the beginning of a request or response of this node.
func (r *rpc) header(kind byte, id uint64) []byte {
	msg := appendString(append([]byte(replica.Prefix), kind), r.node.conf.Name)
	return binary.LittleEndian.AppendUint64(msg, id)
}

// appendString appends a string, preceded by its length.
func appendString[S string | []byte](b []byte, s S) []byte {
	return append(binary.AppendUvarint(b, uint64(len(s))), s...)
}

// cutBytes reads a string that is preceded by its length, without copying it.
func cutBytes(b []byte) (data, rest []byte, ok bool) {
	n, size := binary.Uvarint(b)
	if size <= 0 || n > uint64(len(b)-size) {
		return nil, nil, false
	}
	end := size + int(n)
	return b[size:end:end], b[end:], true
}

func cutString(b []byte) (s string, rest []byte, ok bool) {
	data, rest, ok := cutBytes(b)
	return string(data), rest, ok
}
