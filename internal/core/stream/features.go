package stream

import (
	"net/netip"
	"sync"
	"time"

	"github.com/memberlist/memberlist/internal/core/swim"
	"github.com/memberlist/memberlist/internal/core/wire"
	"github.com/memberlist/memberlist/internal/util/address"
)

const (
	// OwnFeatures are the protocol extensions that this node supports.
	OwnFeatures = wire.FeatureSnappy | wire.FeatureAck
	// featuresKept is how long the features of a node are stored. They expire,
	// because a node can restart with another release of this library before
	// other nodes notice that it has failed.
	featuresKept = 10 * time.Minute
	// maxFeatures is the maximum number of nodes whose features are stored. It
	// exceeds the size of the largest clusters.
	maxFeatures = 1 << 14
)

// features contains the protocol extensions that other nodes support, by
// address. Only nodes that this node has dialed have an entry, so that other
// nodes cannot create entries. An entry is ignored if it was stored for a
// member with another name. It is removed when the member fails or leaves, or
// when a message that relies on the features fails. The zero value is empty.
type features struct {
	mu    sync.Mutex                  // no other lock is taken while it is held
	known map[swim.Peer]knownFeatures // the keys are results of addressKey
}

// addressKey returns the address of a peer without its name, as a key for maps
// and comparisons.
func addressKey(peer swim.Peer) swim.Peer {
	return swim.Peer{Addr: peer.Addr, Opaque: peer.Opaque}
}

// knownFeatures are the features of one node.
type knownFeatures struct {
	name     string // of the member; "" if the name is not known
	features wire.Features
	until    time.Time // when the entry expires
	// maxIncarnation is set for a node without features. With a higher one, the
	// member may be a new process that has them.
	maxIncarnation uint32
}

// set stores the features of a node that has some.
func (f *features) set(peer swim.Peer, supported wire.Features, now time.Time) {
	f.store(peer, knownFeatures{features: supported}, now)
}

// setNone stores that the process with the given incarnation has no features. No
// message would fail after its upgrade, so only the incarnation can show that. A
// process of this library begins with the seconds on its clock. The updates of
// hashicorp/memberlist count from 1, and stay far below half of that.
func (f *features) setNone(peer swim.Peer, incarnation uint32, now time.Time) {
	f.store(peer, knownFeatures{maxIncarnation: max(incarnation, swim.IncarnationAt(now)/2)}, now)
}

// store completes an entry, and stores it.
func (f *features) store(peer swim.Peer, entry knownFeatures, now time.Time) {
	entry.name, entry.until = peer.Name, now.Add(featuresKept)
	key := addressKey(peer)
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.known == nil {
		f.known = make(map[swim.Peer]knownFeatures)
	}
	if _, ok := f.known[key]; !ok && len(f.known) >= maxFeatures {
		for other := range f.known { // remove any entry: the features can be determined again
			delete(f.known, other)
			break
		}
	}
	f.known[key] = entry
}

// get returns the entry of a node, and reports whether there is one.
func (f *features) get(peer swim.Peer, now time.Time) (knownFeatures, bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	entry, ok := f.known[addressKey(peer)]
	otherName := entry.name != "" && peer.Name != "" && entry.name != peer.Name
	if !ok || now.After(entry.until) || otherName {
		return knownFeatures{}, false
	}
	return entry, true
}

// forget removes the entry of an address.
func (f *features) forget(peer swim.Peer) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.known, addressKey(peer))
}

// IgnoresFeatures reports whether the latest response of a node has had no
// features, like those of hashicorp/memberlist.
func (s *Server) IgnoresFeatures(node swim.Peer) bool {
	entry, known := s.features.get(node, time.Now())
	return known && entry.features == 0
}

// featuresOf returns the features of a node, and reports whether they are known.
func (s *Server) featuresOf(node swim.Peer) (supported wire.Features, known bool) {
	entry, known := s.features.get(node, time.Now())
	return entry.features, known && (entry.features != 0 || s.incarnationOf(node) <= entry.maxIncarnation)
}

// incarnationOf returns the incarnation of a member, or 0 for another node.
func (s *Server) incarnationOf(node swim.Peer) uint32 {
	var member swim.Member
	s.Engine.View(func(m *swim.Machine) { member, _ = m.Lookup(node.Name) })
	return member.Incarnation
}

// incarnationAt returns the incarnation of the live member at an address, or 0.
func incarnationAt(addr netip.AddrPort, rows []wire.Row) uint32 {
	for i := range rows {
		if row := &rows[i]; row.State == int(swim.Alive) && address.FromBytes(row.Addr, row.Port) == addr {
			return row.Incarnation
		}
	}
	return 0
}
