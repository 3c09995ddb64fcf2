package swim

import (
	"net/netip"

	"github.com/memberlist/memberlist/internal/core/wire"
	"github.com/memberlist/memberlist/internal/util/address"
)

// Some members may speak a protocol version that this node does not support, for
// example while a new release of the application is tested on one node. As long
// as there is such a member, the reference (hashicorp/memberlist) refuses every
// push/pull, so that no node can join. This implementation omits the rows of
// such members from push/pulls, and refuses only push/pulls with these members
// themselves.

// accepts returns an error if this node and a member cannot speak to each other.
func (n *node) accepts(name string, vsn []byte) error {
	if err := checkVersions(vsn); err != nil {
		return &VersionError{Name: clone(name), Err: err}
	}
	v, _ := wire.ParseVersions(vsn)
	return CompareVersions(name, v, n.self.Versions)
}

// omits reports whether the row of a member is not sent because its versions are
// incompatible.
func (n *node) omits(x *member) bool {
	return x.state == Alive && x.Versions != n.self.Versions && x.Name != "" && CompareVersions("", x.Versions, n.self.Versions) != nil
}

// Check returns the rows of another node's table that may be merged: all but
// those of living members with incompatible versions. from is the address of the
// other node; only its IP address is known if the port is 0. Check returns a
// *VersionError if the other node itself is incompatible, or if its table has no
// compatible living member. senderUnclear is true if it is unclear which row is that
// of the other node. Then the application state must not be merged.
func (n *node) Check(rows []wire.Row, from netip.AddrPort) (kept []wire.Row, senderUnclear bool, err error) {
	if n.self == nil {
		return rows, false, nil
	}
	var misfit error
	living, sender, senderFits := false, false, false
	own := n.self.Versions.Append(nil)
	kept = rows[:0]
	for i := range rows {
		r := &rows[i]
		counts := r.State == int(Alive) && r.Name != "" && r.Name != n.self.Name
		if counts && string(r.Vsn) != string(own) {
			if err := n.accepts(r.Name, r.Vsn); err != nil {
				isSender := isFrom(r, from)
				if misfit == nil || isSender && !sender {
					misfit = err
				}
				sender = sender || isSender
				continue
			}
		}
		living = living || counts
		kept = append(kept, *r)
	}
	if misfit == nil {
		return kept, false, nil
	}
	for i := range kept { // only if there are incompatible members
		senderFits = senderFits || kept[i].State == int(Alive) && isFrom(&kept[i], from)
	}
	if !living || sender && !senderFits {
		return nil, false, misfit
	}
	return kept, sender || !senderFits, nil
}

// isFrom reports whether a row has the given address.
func isFrom(r *wire.Row, from netip.AddrPort) bool {
	addr := address.FromBytes(r.Addr, r.Port)
	return addr.IsValid() && addr.Addr() == from.Addr() && (from.Port() == 0 || r.Port == from.Port())
}
