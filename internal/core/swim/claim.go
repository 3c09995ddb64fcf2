package swim

import (
	"bytes"
	"errors"
	"fmt"
	"net/netip"

	"github.com/memberlist/memberlist/internal/core/wire"
	"github.com/memberlist/memberlist/internal/core/zone"
	"github.com/memberlist/memberlist/internal/util/address"
)

// maxHonest is the highest incarnation that a member reaches by updates and
// refutations. A higher one comes from a forged claim. The member refutes such a
// claim with maxHonest, and every claim up to maxHonest replaces the forged one
// (see newer). Claims above maxHonest+1 are refused: no refutation could follow
// the highest incarnation, because incarnations do not wrap around.
const maxHonest = 1 << 31

// maxField is the maximum length of a name and of metadata in a claim. It is
// also the maximum length of a message that is broadcast together with others.
const maxField = 65535

var (
	errAddress = errors.New("an address that is neither 4 nor 16 bytes long")
	errTooLong = errors.New("a name or meta that no packet can carry")
)

// Validate returns an error if an alive message is invalid regardless of what
// is known about the member. Such a message must not be stored or broadcast. An
// invalid message about this node should still be passed to Machine.Alive,
// which refutes it, because other nodes may have accepted it.
func Validate(a *wire.Alive) error {
	switch {
	case len(a.Addr) != 4 && len(a.Addr) != 16:
		return errAddress
	case len(a.Node) > maxField || len(a.Meta) > maxField:
		return errTooLong
	}
	return checkVersions(a.Vsn)
}

// claim is a decoded alive message or push/pull row. Its strings and slices
// refer to the received data, so they must be copied to be kept.
type claim struct {
	Identity
	incarnation uint32
	zone        string
}

// read converts an alive message to a claim. If the address in the message is
// invalid, so is the address of the claim.
func (p *Params) read(a *wire.Alive) claim {
	v, _ := wire.ParseVersions(a.Vsn) // missing only in a claim about this node, see Validate
	id := Identity{Name: a.Node, Addr: p.address(a.Addr, a.Port), Mapped: address.IsMapped(a.Addr), Meta: a.Meta, Versions: v}
	return claim{id, a.Incarnation, statedZone(a.Zone)}
}

// address returns the address in a message. Our own port replaces a missing
// one. In protocol version 1 all nodes use the same port. So if this node
// speaks that version, our own port replaces every port.
func (p *Params) address(ip []byte, port uint16) netip.AddrPort {
	if port == 0 || p.PortFixed {
		port = p.BindPort
	}
	return address.FromBytes(ip, port)
}

// identity returns the identity in the claim, in newly allocated memory.
func (c *claim) identity() *Identity {
	return &Identity{Name: clone(c.Name), Addr: c.Addr, Mapped: c.Mapped, Meta: bytes.Clone(c.Meta), Versions: c.Versions}
}

// kept returns a copy of the claim that does not refer to the received packet.
func (c *claim) kept() *claim { return &claim{*c.identity(), c.incarnation, clone(c.zone)} }

// hasIdentity reports whether the claim has the metadata and versions of id.
func (c *claim) hasIdentity(id *Identity) bool {
	return c.Versions == id.Versions && bytes.Equal(c.Meta, id.Meta)
}

// newer reports whether a claim's incarnation replaces the known one, because
// it is higher or because the known one is forged (see maxHonest).
func newer(claimed, known uint32) bool {
	return claimed > known || known > maxHonest && claimed <= maxHonest
}

// next returns the incarnation that replaces the given one (see maxHonest).
func next(incarnation uint32) uint32 {
	if incarnation > maxHonest {
		return maxHonest
	}
	return incarnation + 1
}

// forged reports whether the incarnation of a claim is higher than any that a
// member can refute. A claim about such an entry in our table may have the same
// one.
func forged(incarnation, known uint32) bool {
	return incarnation > maxHonest+1 && incarnation > known
}

// maxNameShown is the maximum length of a name from an untrusted message in
// events. Usual names are shorter, and forged ones must not fill the log.
const maxNameShown = 128

// truncate returns a copy of s. If s is longer than maxNameShown, the rest is
// replaced by the total length.
func truncate(s string) string {
	if len(s) > maxNameShown {
		return fmt.Sprintf("%s... (%d bytes)", s[:maxNameShown], len(s))
	}
	return clone(s)
}

// statedZone returns the zone in a message, or "" if it is too long.
func statedZone(name string) string {
	if len(name) > zone.MaxName {
		return ""
	}
	return name
}
