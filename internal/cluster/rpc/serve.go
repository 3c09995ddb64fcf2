package rpc

import (
	"context"
	"errors"
	"strings"
	"sync"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/link"
)

const (
	// maxErrorText is the length of the longest text of an error in a response.
	// Such a response still fits into a packet.
	maxErrorText = 1024
	// maxSendingBytes is the total length of the responses on streams above which
	// a request keeps the place of its handler until its response has arrived.
	// So handlers do not outrun the network.
	maxSendingBytes = 64 * MaxValue
)

var errNoAck = errors.New("a packet is not acknowledged")

// receiveRequest starts the handler of a new request, and answers a copy or a
// reminder with the same response. It does not wait for the network.
func (e *Endpoint) receiveRequest(id messageID, r request) {
	if !r.anyProcess && r.process != e.opts.Process {
		self := successor{e.opts.Process, e.opts.Uptime()}
		go e.refuse(id, r.answer, response{statusRestarted, self.encode()})
		return
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	now, past := time.Now(), e.historyOf(r.hasSlot)
	switch known := past.find(now, keyOf(id, &r)); {
	case known != nil && known.number == id.number:
		e.answerAgain(known, r.answer)
	case known != nil && isBefore(id.number, known.number): // its call has ended
	case r.isReminder:
		go e.refuse(id, r.answer, response{status: statusUnknown})
	case !r.hasSlot && e.handlers[r.query] == nil:
		go e.refuse(id, r.answer, response{status: statusNoHandler})
	default:
		e.accept(now, id, &r)
	}
}

// isBefore compares the numbers of two calls of a process. They may wrap around.
func isBefore(a, b uint64) bool { return int64(a-b) < 0 }

func (e *Endpoint) historyOf(hasSlot bool) *history {
	if hasSlot {
		return &e.history
	}
	return &e.olderHistory
}

// refuse answers a request that is not remembered.
func (e *Endpoint) refuse(id messageID, need link.Need, r response) {
	e.opts.Link.Send(link.Message{To: id.from, Data: e.encodeResponse(id.number, r), Need: need, Plain: true})
}

func (e *Endpoint) encodeResponse(number uint64, r response) []byte {
	const fields = 32 // enough for all but the name and the value
	b := make([]byte, 0, fields+len(e.opts.Self)+len(r.value))
	return r.append(header{kindResponse, messageID{e.opts.Self, number}}.append(b))
}

// accept remembers a new request, and handles it on a goroutine of its own. e.mu
// is held.
func (e *Endpoint) accept(now time.Time, id messageID, r *request) {
	rec := e.historyOf(r.hasSlot).add(now, keyOf(id, r), id.number)
	if rec == nil {
		e.opts.Dropped() // the caller repeats the request
		return
	}
	rec.need = r.answer
	switch h := e.handlers[r.query]; {
	case h == nil:
		go e.respond(rec, response{status: statusNoHandler})
	case h.enter(): // now, so that the requests count that wait for the processor
		go e.serve(h, rec, r.value)
	default:
		go e.serveLater(h, rec, *r)
	}
}

// serveLater serves a request if it gets a place in time, and otherwise refuses
// it.
func (e *Endpoint) serveLater(h *handler, rec *record, r request) {
	hasPlace := h.awaitWith(e.opts.Closing, &r)
	switch {
	case hasPlace && rec.isForgotten.Load(): // the caller has given up
		h.leave()
	case hasPlace:
		e.serve(h, rec, r.value)
	case rec.key.hasSlot:
		e.opts.Dropped()
		e.respond(rec, response{status: statusBusy})
	default: // earlier versions know no refusal, and repeat the request
		e.opts.Dropped()
		e.mu.Lock()
		defer e.mu.Unlock()
		e.olderHistory.remove(rec)
	}
}

// serve runs the handler of a request that has a place, and sends its response.
func (e *Endpoint) serve(h *handler, rec *record, value []byte) {
	defer h.leave()
	defer rec.isRunning.Store(false) // also if the handler calls runtime.Goexit
	ctx, cancel := context.WithTimeout(e.opts.Closing, RequestTTL)
	defer cancel()
	out, err := e.run(ctx, h, rec.key.from, value)
	r := response{statusOK, out}
	if err != nil {
		text := err.Error()
		text = strings.ToValidUTF8(text[:min(len(text), maxErrorText)], "")
		r = response{statusError, []byte(text)}
	}
	if sent := e.respond(rec, r); sent != nil {
		<-sent
	}
}

// respond sends the first response to a request. If too many responses are on
// their way, it returns a channel that is closed when this one no longer is, or
// its receiver is silent.
func (e *Endpoint) respond(rec *record, r response) (sent <-chan struct{}) {
	defer rec.isRunning.Store(false)
	if rec.isForgotten.Load() {
		return nil
	}
	msg := e.encodeResponse(rec.number, r)
	e.mu.Lock()
	if time.Since(rec.acceptedAt) > streamRetry { // earlier versions may have stopped asking
		rec.need = link.Repeated
	}
	e.historyOf(rec.key.hasSlot).touch(time.Now(), rec)
	m := e.beginSending(rec, msg, rec.need)
	isJammed := e.sendingBytes > maxSendingBytes
	e.mu.Unlock()
	if !isJammed {
		e.sendResponse(m)
		return nil
	}
	over, done := make(chan struct{}), m.Done
	m.Late = sync.OnceFunc(func() { close(over) })
	m.Done = func(err error) {
		done(err)
		m.Late()
	}
	e.sendResponse(m)
	return over
}

// answerAgain answers a copy of a request, or a reminder. The response may have
// been lost in a packet, so it also takes a stream, unless it is on one. e.mu is
// held.
func (e *Endpoint) answerAgain(rec *record, need link.Need) {
	switch {
	case rec.sending != nil:
		go e.opts.Link.Send(link.Message{To: rec.key.from, Data: rec.sending, Need: link.Spare})
	case rec.response != nil:
		m := e.beginSending(rec, e.historyOf(rec.key.hasSlot).takeResponse(rec), link.Repeated)
		go func() {
			e.opts.Link.Doubt(m.To)
			e.sendResponse(m)
		}()
	default:
		rec.need = need
	}
}

// beginSending returns the message with a response, for sendResponse. e.mu is
// held.
func (e *Endpoint) beginSending(rec *record, msg []byte, need link.Need) link.Message {
	rec.sending = msg
	e.sendingBytes += len(msg)
	return link.Message{
		To: rec.key.from, Data: msg, Need: need, Plain: true,
		Obsolete: rec.isForgotten.Load,
		Done:     func(err error) { e.endSending(rec, err == nil) },
	}
}

// sendResponse sends a message of beginSending.
func (e *Endpoint) sendResponse(m link.Message) {
	if takesStream := e.opts.Link.Send(m); !takesStream {
		m.Done(errNoAck)
	}
}

// endSending keeps a response for the next copy of its request, unless it is
// known to have arrived. A caller without a slot may have been rolled back a moment
// ago: it then acknowledges a bundle, but does not understand it.
func (e *Endpoint) endSending(rec *record, hasArrived bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.sendingBytes -= len(rec.sending)
	if !hasArrived || !rec.key.hasSlot {
		e.historyOf(rec.key.hasSlot).keepResponse(rec, rec.sending)
	}
	rec.sending = nil
}
