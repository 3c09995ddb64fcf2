package stream

import (
	"sync"
	"time"

	"github.com/memberlist/memberlist/internal/core/swim"
	"github.com/memberlist/memberlist/internal/core/wire"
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
}

// set stores the features of a node. supported is 0 if the node has none.
func (f *features) set(peer swim.Peer, supported wire.Features, now time.Time) {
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
	f.known[key] = knownFeatures{peer.Name, supported, now.Add(featuresKept)}
}

// get returns the features of a node and reports whether they are known.
func (f *features) get(peer swim.Peer, now time.Time) (supported wire.Features, known bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	entry, ok := f.known[addressKey(peer)]
	otherName := entry.name != "" && peer.Name != "" && entry.name != peer.Name
	if !ok || now.After(entry.until) || otherName {
		return 0, false
	}
	return entry.features, true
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
	features, known := s.features.get(node, time.Now())
	return known && features == 0
}
