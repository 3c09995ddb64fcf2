package cluster

// This file has what Options.Dir remembers about the processes that have used it.

import (
	"encoding/json"

	"github.com/memberlist/memberlist/internal/cluster/replica"
)

// dirRecord says how the latest process with a data directory has ended. It is the
// annotation of the stored maps, as JSON: it is written with them, and is void once a
// release that does not know it has changed them.
type dirRecord struct {
	Unstarted bool `json:"unstarted,omitempty"` // no Start has succeeded with the directory
}

// restoreRecord reads the record of the previous process. n.mu is held.
func (n *Node) restoreRecord(r *replica.Restorer) {
	record := &n.disk.record
	if json.Unmarshal([]byte(r.Annotation), record) != nil {
		*record = dirRecord{Unstarted: r.Maps == nil}
	}
	n.disk.hasStarted = !record.Unstarted
	n.store.SetAnnotation(record.encode())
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

func (r *dirRecord) encode() string {
	b, _ := json.Marshal(r) // cannot fail for these types
	return string(b)
}
