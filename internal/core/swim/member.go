package swim

import (
	"net/netip"
	"strings"
	"time"

	"github.com/memberlist/memberlist/internal/core/wire"
)

// State is the state of a member, with the values used on the wire.
type State uint8

// The states of a member.
const (
	Alive   State = 0 // it answers
	Suspect State = 1 // it has not answered, and may refute the suspicion
	Dead    State = 2 // it has not refuted the suspicion in time
	Left    State = 3 // it has left, or was removed by force
)

// String returns the state's name in lower case.
func (s State) String() string {
	names := [...]string{"alive", "suspect", "dead", "left"}
	if int(s) < len(names) {
		return names[s]
	}
	return "unknown"
}

// present reports whether the member counts as part of the cluster.
func (s State) present() bool { return s == Alive || s == Suspect }

// Identity is the name, address, metadata and versions of a member. It is
// immutable, so that it can be shared; a change makes a new one.
type Identity struct {
	Name        string
	Addr        netip.AddrPort // in the form of package address
	Meta        []byte         // never changed; nil stays nil
	Versions    wire.Versions
	Mapped      bool // the member announces its IPv4 address in 16 bytes; see AppendIP
	Local       bool // it belongs to this node
	CallerCache any  // cache of the caller, protected by the caller's lock; not used here
}

// noIdentity is the Identity of an unknown member, which must not be nil.
var noIdentity = &Identity{}

// AppendIP appends the IP address in the length that the member announces. All
// messages about a member must keep this length, because hashicorp/memberlist
// takes the other one for a conflict.
func (id *Identity) AppendIP(b []byte) []byte {
	switch ip := id.Addr.Addr(); {
	case !ip.IsValid():
		return b
	case ip.Is4() && !id.Mapped:
		short := ip.As4()
		return append(b, short[:]...)
	default:
		long := ip.As16()
		return append(b, long[:]...)
	}
}

// target returns the destination of packets to a node with this identity.
func (id *Identity) target() Target {
	return Target{Name: id.Name, Addr: id.Addr, Checksum: understandsChecksum(id.Versions)}
}

// Member is one row of the table. Its Identity is shared and never nil.
type Member struct {
	*Identity
	State       State
	Incarnation uint32
	Since       time.Time // time of the latest change of State
}

// clone returns a copy of s, so that s does not keep a packet in memory.
func clone(s string) string { return strings.Clone(s) }
