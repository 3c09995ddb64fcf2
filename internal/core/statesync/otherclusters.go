package statesync

import (
	"sync"

	"github.com/memberlist/memberlist/internal/core/swim"
)

// maxOtherClusters is the maximum number of addresses in otherClusters. Further
// ones would only fill the log.
const maxOtherClusters = 1024

// otherClusters are former addresses of members that belong to another cluster
// now. Each is logged once. The zero value is empty.
type otherClusters struct {
	mu   sync.Mutex // no other lock is taken while it is held
	seen map[swim.Peer]struct{}
}

// add adds an address. It returns false if the address was added before, or if
// there are too many.
func (l *otherClusters) add(peer swim.Peer) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	key := swim.Peer{Addr: peer.Addr, Opaque: peer.Opaque} // without the name
	if _, known := l.seen[key]; known || len(l.seen) >= maxOtherClusters {
		return false
	}
	if l.seen == nil {
		l.seen = make(map[swim.Peer]struct{})
	}
	l.seen[key] = struct{}{}
	return true
}
