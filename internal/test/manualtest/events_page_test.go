package manualtest

// This file has the metadata and the router of docs/events.md, as they stand there.

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"net"
	"strconv"
	"sync"

	"github.com/memberlist/memberlist"
)

// meta is what a member tells the others about itself.
type meta struct {
	HTTPPort int `json:",omitempty"`
}

// metaOf returns a member's metadata, which is empty if it is not valid.
func metaOf(member *memberlist.Node) (m meta) {
	if json.Unmarshal(member.Meta, &m) != nil {
		return meta{}
	}
	return m
}

// A router assigns each key to a member.
type router struct {
	mu    sync.RWMutex
	addrs map[string]string // the HTTP address of each member that has one, by name
}

// follow keeps the router up to date until ctx is done or the node shuts down.
func (r *router) follow(ctx context.Context, list *memberlist.Memberlist) {
	for members := range list.WatchMembers(ctx) {
		addrs := make(map[string]string)
		for _, member := range members {
			if port := metaOf(member).HTTPPort; port != 0 {
				addrs[member.Name] = net.JoinHostPort(member.Addr.String(), strconv.Itoa(port))
			}
		}
		r.mu.Lock()
		r.addrs = addrs
		r.mu.Unlock()
	}
}

// owner returns the name and the HTTP address of the member that serves a key.
// Both are empty if no member serves HTTP.
func (r *router) owner(key string) (name, addr string) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	var highest [sha256.Size]byte
	for candidate := range r.addrs {
		score := sha256.Sum256([]byte(candidate + "\x00" + key))
		if bytes.Compare(score[:], highest[:]) > 0 {
			name, highest = candidate, score
		}
	}
	return name, r.addrs[name]
}
