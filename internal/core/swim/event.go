package swim

import "time"

// EventKind is the kind of an Event.
type EventKind uint8

// The kinds of events, and the fields that they set besides Member.
const (
	Joined        EventKind = iota // a member that was dead, left or unknown is alive; or this node has joined
	Updated                        // the metadata of a member changed, or the address of this node
	Departed                       // a member is dead or has left, see Member.State; From: the accuser; Confirmations, Missing, SuspectFor
	Suspected                      // a suspicion began; From: the accuser
	Confirmed                      // another accuser confirmed the suspicion; From, Confirmations
	Recovered                      // a suspect is alive again
	Refuted                        // this node has refuted a claim; From: the accuser, "" for a wrong alive message
	Conflict                       // Other claims the name of Member
	NameClaimed                    // Other claims the name of this node; Conflict follows if it answers
	Pinged                         // a direct ack arrived within ProbeTimeout; RTT, Payload
	ProbeDone                      // a probe has ended; OK, RTT: its duration
	StreamOnly                     // a probe was answered only by stream: packets are lost
	WrongName                      // a ping for another node was received; From: the name in the ping
	Ignored                        // a message was refused; Reason; From: the name of the member, if it is not in the table
	HealthChanged                  // the health score changed; Health
	Suppressed                     // a member that wants to return has not answered all pings of its test
	Swept                          // many members may have failed, so this node pings some that are not suspected
	Reconnected                    // a failed member has answered, and the push/pull with it succeeded
	Returned                       // this node was declared dead, and has refuted that
)

// String returns the name of the kind in lower case.
func (k EventKind) String() string {
	names := [...]string{"joined", "updated", "departed", "suspected", "confirmed", "recovered",
		"refuted", "conflict", "name claimed", "pinged", "probe done", "stream only", "wrong name", "ignored", "health changed",
		"suppressed", "swept", "reconnected", "returned"}
	if int(k) < len(names) {
		return names[k]
	}
	return "unknown"
}

// The reasons of Ignored events. They are metric labels.
const (
	ReasonInvalid       = "invalid claim"
	ReasonTooFar        = "incarnation too far ahead"
	ReasonRelaysFull    = "too many indirect pings"
	ReasonAmplification = "reply too long"
	ReasonTableFull     = "too many members"
)

// Event is a membership event.
type Event struct {
	Kind EventKind
	// Member is the member that the event is about, in its state at that
	// moment. It may be this node. It has no name if the member is not in the
	// table.
	Member               Member
	Other                *Identity // Conflict, NameClaimed: the member that claims the name
	From                 string    // depends on Kind
	Confirmations        int       // number of accusers after the first one
	MissingConfirmations int       // number of confirmations that our suspicion still lacked when it expired
	Health               int       // the health score of this node; ProbeDone: during the probe
	RTT                  time.Duration
	SuspectFor           time.Duration // how long the member was suspect
	PushPullInterval     time.Duration // Conflict about another member: the interval at the cluster's current size
	Payload              []byte        // Pinged: a copy of the payload of the ack
	Reason               string
	Err                  error // Ignored: details; may be nil
	Asked                int   // ProbeDone: number of members that support nacks and were asked for an indirect ping
	Nacks                int   // ProbeDone: number of received nacks
	Answered             bool  // the member has answered a ping of this node, or was alive for some time without a suspicion
	OK                   bool  // ProbeDone: the target has answered
	Direct               bool  // ProbeDone: the target answered the ping itself, in time
	Crashed              bool  // Departed: a watcher has seen its process end
	Silent               bool  // Departed: its host has given a watcher no sign of life for HostTimeout
	Ended                bool  // Suspected, Confirmed, Departed: see wire.Suspect.Ended
	LocalOnly            bool  // the change is not broadcast, because this node receives nothing or all other members know the change
}
