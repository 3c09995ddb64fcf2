package engine

import (
	"log/slog"
	"sync"

	"github.com/memberlist/memberlist/internal/util/logging"
)

const (
	// streamOnlyInRow is the number of consecutive probes that must be answered
	// only by stream before the node logs a warning. They are consecutive
	// probes of one member, or of all members. Fewer such probes are normal: a
	// packet may be lost by chance, or a firewall may block one UDP source port
	// until the node uses another one.
	streamOnlyInRow = 3
	// unpingedInRow is the number of probes answered only by stream after which
	// the advertised address is assumed to be wrong, if the node has received
	// no ping in the meantime. If the address is right, a node receives about
	// as many pings as it sends.
	unpingedInRow = 5
	// maxStreamOnly is the maximum number of members in Reach.byMember. When it
	// is reached, all counts start again at 0. Members come and go, so the map
	// would otherwise grow for ever.
	maxStreamOnly = 1024
)

// Reach determines why members answer stream pings, but not packets.
// Other members send acks and pings to the address that this node advertises.
// If neither acks nor pings arrive, this address is wrong. If pings arrive, at
// least by stream, the address is right and UDP is probably blocked.
type Reach struct {
	limiter *logging.Limiter

	mu       sync.Mutex     // guards the following fields; no other lock is acquired while it is held
	byMember map[string]int // consecutive probes answered only by stream, by member
	inRow    int            // consecutive probes answered only by stream, of all members
	pinged   bool           // a ping was received since the last probe that was answered only by stream
	unpinged int            // probes answered only by stream since the last received ping
	addrOK   bool           // the advertised address is right, because the node was pinged
}

// NewReach returns the Reach of a node that no member has pinged yet.
func NewReach(limiter *logging.Limiter) *Reach {
	return &Reach{limiter: limiter}
}

// Pinged notes that a member has pinged this node.
func (r *Reach) Pinged() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.pinged = true
}

// Restart resets the state when this node has left or joined.
func (r *Reach) Restart() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.pinged = false
}

// Answered notes that a member has answered the direct ping of a probe.
func (r *Reach) Answered(name string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.inRow = 0
	delete(r.byMember, name)
}

// StreamOnly notes that a member has answered a probe only by stream. It logs
// the cause as soon as the cause is known. busy is true if this node sends many
// broadcasts, and overTCP if a custom transport sends its packets over TCP.
func (r *Reach) StreamOnly(name, advertised string, busy, overTCP bool) {
	member := slog.String("member", name)
	switch inRow, addrWrong, addrOK := r.count(name); {
	case addrWrong:
		r.limiter.Warn("not reached", "no member reaches the address that this node advertises: is it right?",
			slog.String("advertised", advertised), member)
	case !addrOK || inRow < streamOnlyInRow:
	case overTCP:
		r.limiter.Warn("stream only", "a member answers by stream but not by packet: "+
			"do packets wait in the transport, behind those to a silent host?", member)
	case busy:
		r.limiter.Warn("stream only", "a member answers by stream but not by packet: "+
			"do broadcasts congest the link? Then lower Config.BroadcastRate", member)
	default:
		r.limiter.Warn("stream only", "a member answers by stream but not by packet: is UDP blocked?", member)
	}
}

// count counts a probe that was answered only by stream. inRow is the number of
// consecutive probes of this kind: see streamOnlyInRow. addrWrong and addrOK
// report whether the advertised address is wrong or right. Both are false if
// that is not known yet.
func (r *Reach) count(name string) (inRow int, addrWrong, addrOK bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.pinged {
		r.pinged, r.unpinged, r.addrOK = false, 0, true
	} else {
		r.unpinged++
	}
	if r.unpinged >= unpingedInRow {
		r.addrOK = false
	}
	if r.byMember == nil || len(r.byMember) >= maxStreamOnly {
		r.byMember = make(map[string]int)
	}
	r.byMember[name]++
	r.inRow++
	return max(r.inRow, r.byMember[name]), r.unpinged >= unpingedInRow, r.addrOK
}
