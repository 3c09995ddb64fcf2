package link

// This file decides what the request and the response of a call need. A call
// tries packets, and then leaves retransmission and congestion control to a
// stream (RFC 8085, section 3.1).

const (
	// packetAttempts is the number of attempts that rely on packets. If two are
	// lost, the path is probably congested or blocked.
	packetAttempts = 2
	// maxPacketCalls is the number of calls to a member that use packets at
	// once. More would overflow its socket's receive buffer, and its acks would
	// be lost with them.
	maxPacketCalls = 128
)

// Attempt is what a caller knows when it sends a request.
type Attempt struct {
	Number     int  // 0 for the first attempt of a call
	Concurrent int  // other calls in progress to the member when the call began
	HasFailed  bool // an earlier message of the call has failed, or was lost
}

// Needs returns the needs of an attempt's request and response. packetsPass is
// the result of Link.PacketsPass, which the responder may not have found yet.
func (a Attempt) Needs(packetsPass bool) (request, response Need) {
	switch {
	case a.Concurrent >= maxPacketCalls && !a.HasFailed:
		return Reliable, Reliable
	case a.Number >= packetAttempts || a.HasFailed:
		return Retry, Retry
	case !packetsPass:
		return Cheap, Retry
	}
	return Cheap, Cheap
}
