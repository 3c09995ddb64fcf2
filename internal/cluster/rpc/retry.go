package rpc

// This file decides when and in which form a caller sends a request again.

import (
	"time"

	"github.com/memberlist/memberlist/internal/cluster/link"
)

const (
	// packetRetry is the time after which a request is first repeated. It is
	// above the round trip between most regions.
	packetRetry = 250 * time.Millisecond
	// packetTries is the number of these pauses. After them, packets of this
	// length may be blocked, and each copy also takes a stream.
	packetTries = 3
	// streamRetry is the pause from then on. A stream repairs losses itself.
	streamRetry = 2 * time.Second
	// repeatFor is how long a request is repeated. The rest of RequestTTL is
	// for the last copy to arrive: the receiver must not have forgotten the
	// first. Reminders follow as long as the call lasts.
	repeatFor = RequestTTL / 2
	// maxPacketCalls is the number of calls to a member that use packets at
	// once. More would overflow the receive buffer of its socket, and its acks
	// would be lost with them.
	maxPacketCalls = 128
)

// repeater sends the request of a call until the call has ended.
type repeater struct {
	*call
	endpoint *Endpoint
	request  request // without its value
	encoded  *[]byte // the whole request, from Endpoint.buffers

	streaming  []byte     // the message that is on a stream, or nil
	streamed   chan error // its result
	hasFailed  bool       // a stream has failed
	hasArrived bool       // the member has acknowledged the whole request
}

// newRepeater copies the value of a request.
func (e *Endpoint) newRepeater(c *call, r request) *repeater {
	encoded := e.buffers.Get().(*[]byte)
	*encoded = r.append(header{kindRequest, messageID{e.opts.Self, c.number}}.append((*encoded)[:0]))
	r.value = nil
	return &repeater{call: c, endpoint: e, request: r, encoded: encoded, streamed: make(chan error, 1)}
}

// run returns when the call has ended, and the link is done with its request.
func (r *repeater) run() {
	r.send(0)
	for try := 1; r.pause(try); try++ {
		r.endpoint.opts.Link.Doubt(r.member)
		r.send(try)
	}
	if r.streaming != nil {
		<-r.streamed
	}
	r.endpoint.buffers.Put(r.encoded)
}

// pause waits until a try is due. It returns false if the call ends before.
func (r *repeater) pause(try int) bool {
	pause := packetRetry
	if try > packetTries {
		pause = streamRetry
	}
	timer := time.NewTimer(pause)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-r.ended:
		return false
	}
	select {
	case err := <-r.streamed:
		r.streaming = nil
		r.hasArrived = r.hasArrived || err == nil
		r.hasFailed = r.hasFailed || err != nil
	default:
	}
	if r.isUnknown.Swap(false) {
		r.hasArrived = false
	}
	return true
}

// send sends what is due in a try. The first one is 0.
func (r *repeater) send(try int) {
	carrier := r.endpoint.opts.Link
	isOld := time.Since(r.began) >= repeatFor
	msg := link.Message{To: r.member, Need: r.need(try), Plain: true}
	answer := msg.Need
	if !carrier.PacketsPass(r.member) {
		answer = link.Repeated
	}
	switch {
	case r.streaming != nil:
		msg.Data, msg.Need = r.streaming, link.Spare
		if isOld {
			msg.Data = r.reminder(answer)
		}
	case isOld || r.hasArrived && r.request.hasSlot:
		msg.Data, msg.Obsolete = r.reminder(answer), r.hasEnded
	case r.hasArrived && try <= packetTries && answer != link.Repeated:
		return // an earlier version needs the whole request, which is too long to repeat so soon
	default:
		r.request.setAnswer(*r.encoded, answer)
		msg.Data, msg.Obsolete = *r.encoded, r.isObsolete
	}
	msg.Done = func(err error) { r.streamed <- err }
	if carrier.Send(msg) {
		r.streaming = msg.Data
	}
}

// need returns what the message of a try needs.
func (r *repeater) need(try int) link.Need {
	switch {
	case r.isCrowded && r.request.hasSlot && !r.hasFailed:
		return link.Reliable
	case try >= packetTries:
		return link.Repeated
	}
	return link.Cheap
}

// reminder returns a message that asks for the response, but starts no handler.
// For earlier versions, that is a request for a query that cannot exist.
func (r *repeater) reminder(answer link.Need) []byte {
	reminder := r.request
	reminder.query, reminder.isReminder, reminder.answer = "", true, answer
	if !reminder.hasSlot {
		r.hasReminded.Store(true)
	}
	return reminder.append(header{kindRequest, messageID{r.endpoint.opts.Self, r.number}}.append(nil))
}

func (r *repeater) hasEnded() bool {
	select {
	case <-r.ended:
		return true
	default:
		return false
	}
}

// isObsolete reports whether the whole request must not be sent any more.
func (r *repeater) isObsolete() bool { return r.hasEnded() || time.Since(r.began) >= repeatFor }
