package rpc

// This file sends responses, and keeps those that may have been lost.

import (
	"errors"
	"sync"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/link"
)

// maxSendingBytes is the total length of the responses on streams above which a
// request keeps its handler's place until its response has arrived. So handlers
// do not outrun the network.
const maxSendingBytes = 64 * MaxValue

var errNoAck = errors.New("a packet is not acknowledged")

// refuse answers a request that is not remembered.
func (e *Endpoint) refuse(id messageID, need link.Need, r response) {
	e.opts.Link.Send(link.Message{To: id.from, Data: e.encodeResponse(id.number, r), Need: need, Plain: true})
}

func (e *Endpoint) encodeResponse(number uint64, r response) []byte {
	const fields = 32 // enough for all but the name and the value
	b := make([]byte, 0, fields+len(e.opts.Self)+len(r.value))
	return r.append(header{kindResponse, messageID{e.opts.Self, number}}.append(b))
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
	e.history.touch(time.Now(), rec)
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

// answerAgain answers a copy of a request, or a reminder. e.mu is held.
func (e *Endpoint) answerAgain(rec *record, need link.Need) {
	switch {
	case rec.sending != nil:
		go e.opts.Link.Send(link.Message{To: rec.key.from, Data: rec.sending, Need: link.Spare})
	case rec.response != nil:
		go e.resend(rec)
	default:
		rec.need = need
	}
}

// resend sends a response again, unless the caller has asked before the previous
// copy could arrive.
func (e *Endpoint) resend(rec *record) {
	e.opts.Link.Doubt(rec.key.from)
	roundTrip := e.opts.Link.RoundTrip(rec.key.from)
	e.mu.Lock()
	if rec.response == nil || time.Since(rec.sentAt) < roundTrip {
		e.mu.Unlock()
		return
	}
	m := e.beginSending(rec, e.history.takeResponse(rec), link.Retry)
	e.mu.Unlock()
	e.sendResponse(m)
}

// beginSending returns the message with a response, for sendResponse. e.mu is
// held.
func (e *Endpoint) beginSending(rec *record, msg []byte, need link.Need) link.Message {
	rec.sending = msg
	e.sendingBytes += len(msg)
	return link.Message{
		To: rec.key.from, Data: msg, Need: need, Plain: true,
		Obsolete: func() bool { return rec.isAbandoned(time.Now()) },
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
// known to have arrived.
func (e *Endpoint) endSending(rec *record, hasArrived bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.sendingBytes -= len(rec.sending)
	if !hasArrived {
		e.history.keepResponse(rec, rec.sending)
	}
	rec.sending, rec.sentAt = nil, time.Now()
}
