package runner

// This file has all that the shards know of the rest of their node.

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/owners"
	"github.com/memberlist/memberlist/internal/cluster/protocol"
	"github.com/memberlist/memberlist/internal/cluster/rpc"
	"github.com/memberlist/memberlist/internal/diagnose"
	"github.com/memberlist/memberlist/internal/logging"
	"github.com/memberlist/memberlist/internal/task"
)

// Host is the node on which shards run.
type Host struct {
	Self          string // the name of this member
	ProbeInterval time.Duration
	LeaveTimeout  time.Duration

	Draining context.Context // done when the node has begun to drain or close
	Closing  context.Context // done when the shards have had their time to end in Close
	Tasks    *task.Group     // the goroutines for which Close waits

	Members Members
	Link    Link
	Queries Queries
	Maps    Maps

	Problems *diagnose.Board
	Log      *logging.Limiter
	Dropped  func(reason string) // counts an invalid message

	// WithTimeout gives a request without a deadline the default one.
	WithTimeout func(context.Context) (context.Context, context.CancelFunc)
}

// usualMove returns a time within which a shard moves unless something holds it
// up. It is a few round trips on any network for which the probe interval fits.
func (h *Host) usualMove() time.Duration { return h.ProbeInterval / 4 }

// Members lists the members, and tells them about this one.
type Members interface {
	// View returns the members. The pointer changes only if they may have.
	View() *View
	// Announce changes the offer of this member for the shards with a name. The
	// first change gets the zero value. change may take Shards.mu.
	Announce(name string, change func(*Offer))
	// Newcomers returns the members that have joined, but are not in the view yet.
	Newcomers() []string
	// AwaitsStatuses reports whether this node has just met other members, and
	// none of them is in the view yet.
	AwaitsStatuses() bool
}

// Link carries messages to single members. They may be lost. No method waits.
type Link interface {
	// Send sends a message in the cheapest way.
	Send(to string, msg []byte)
	// SendBothWays sends a message as a packet and over a stream.
	SendBothWays(to string, msg []byte)
	// Answers returns false while a member is known not to answer.
	Answers(member string) bool
	// GetsNoPackets reports whether this node has other members, but has not
	// received any packet. It then cannot know which of them run shards.
	GetsNoPackets() bool
}

// Queries are the requests that run at most once.
type Queries interface {
	// Call calls a member, which may be this one. The errors are those of
	// package rpc.
	Call(ctx context.Context, member, query string, request []byte) ([]byte, error)
	// Handle registers the handler of a query, for up to limit requests at once.
	Handle(query string, limit int, f rpc.HandlerFunc)
}

// Maps are the maps of the node, which hold the state of shards.
type Maps interface {
	// AreShared reports whether a member may have one of the maps open.
	AreShared(member string) bool
	// Digest returns a number that a member computes as well if the maps that
	// both have open have the same entries.
	Digest(member string) uint64
	// Deliver waits until a member has all entries of these maps, or is gone. It
	// gives up if that makes no progress for LeaveTimeout.
	Deliver(member string) (stalled bool)
	// CheckReached returns an error if changes of the maps are only on this node,
	// because the members that have them open have become unreachable.
	CheckReached(ctx context.Context) error
}

// View lists the members at one moment. It is never modified.
type View struct {
	Members  []Member        // sorted by name; none unless this node is a member
	Outdated <-chan struct{} // closed when there is a newer view
}

// Member is a member in a View.
type Member struct {
	Name     string
	Process  uint64 // random; another one after a restart
	Protocol protocol.Version
	Offers   map[string]Offer // by the name of the shards

	Starting  bool // it has not finished its start
	TakesWork bool // it gets work, if its Health permits
	Retired   bool // it drains or visits, and so never takes work again
	Health    owners.Health

	Description any // for the program; this package only passes it on
}

// find returns the member with this name, or nil.
func (v *View) find(name string) *Member {
	i, found := slices.BinarySearchFunc(v.Members, name, func(m Member, name string) int { return strings.Compare(m.Name, name) })
	if !found {
		return nil
	}
	return &v.Members[i]
}
