package cluster

// This file has what Options.Dir remembers about the processes that have used it.

import (
	"cmp"
	"encoding/json"
	"maps"
	"net/netip"

	"github.com/memberlist/memberlist/internal/cluster/format"
	"github.com/memberlist/memberlist/internal/cluster/replica"
	"github.com/memberlist/memberlist/internal/cluster/succession"
)

// dirRecord says how the latest process with a data directory has ended. It is the
// annotation of the stored maps, as JSON: it is written with them, and is void once a
// release that does not know it has changed them.
type dirRecord struct {
	ID        uint64                         `json:"id"`                  // random; identifies the directory, whatever its member's name
	Unstarted bool                           `json:"unstarted,omitempty"` // no Start has succeeded with the directory
	Shards    map[string]succession.Standing `json:"shards,omitempty"`    // by name
	Votes     map[string]vote                `json:"votes,omitempty"`     // by the name of the shards

	// BeganBlank means that the directory may have replaced a lost one. As a voter, its
	// member then counts only when it has caught up. Directories of 0.17.0 count.
	BeganBlank bool `json:"beganBlank,omitempty"`

	// HasMet says whether a process with the directory has had another member, except a
	// visitor. It is nil until a Start has succeeded, and in directories of 0.18.0.
	HasMet *bool `json:"hasMet,omitempty"`

	// Addrs has the addresses of the other members, by name: see former.go.
	Addrs map[string]netip.AddrPort `json:"addrs,omitempty"`
}

// restoreRecord reads the record of the previous process. n.mu is held.
func (n *Node) restoreRecord(r *replica.Restorer) {
	record := &n.disk.record
	if json.Unmarshal([]byte(r.Annotation), record) != nil {
		*record = dirRecord{Unstarted: r.Maps == nil}
	}
	record.BeganBlank = record.BeganBlank || record.Unstarted
	record.ID = cmp.Or(record.ID, n.store.Process)
	n.disk.hasMet = *cmp.Or(record.HasMet, new(hasSharedMap(r)))
	n.serving.successions.restore(record)
	n.disk.hasStarted, n.store.HasRun = !record.Unstarted, !record.Unstarted
	n.store.SetAnnotation(record.encode())
}

// hasSharedMap reports whether another member, or a visitor, has had a stored map.
func hasSharedMap(r *replica.Restorer) bool {
	for _, stored := range r.Maps {
		if stored.Current < format.NeverShared {
			return true
		}
	}
	return false
}

// updateRecord changes the record, which is then stored like a change of a map.
func (n *Node) updateRecord(change func(*dirRecord)) {
	if n.opts.Dir == "" {
		return
	}
	n.updateStore(func(store *replica.Member, _ replica.Time) {
		change(&n.disk.record)
		store.SetAnnotation(n.disk.record.encode())
	})
}

// encode returns the stored form. If the record names too many members for that, which
// takes thousands, it leaves some out.
func (r dirRecord) encode() string {
	b, _ := json.Marshal(r) // cannot fail for these types
	if len(b) <= format.MaxAnnotation {
		return string(b)
	}
	r.Shards = maps.Clone(r.Shards)
	longest := ""
	for name, s := range r.Shards {
		if longest == "" || len(s.From) > len(r.Shards[longest].From) {
			longest = name
		}
	}
	if s := r.Shards[longest]; len(s.From) > 1 {
		s.From, s.Removed = s.From[:len(s.From)/2], nil
		r.Shards[longest] = s
	} else {
		delete(r.Shards, longest)
	}
	return r.encode()
}
