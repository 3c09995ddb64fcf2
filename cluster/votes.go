package cluster

// This file has what a voter keeps in the record of its data directory.

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/memberlist/memberlist/internal/cluster/shards"
)

// vote is what a voter stores about one set of shards.
type vote struct {
	shards.Record
	HasCaughtUp bool `json:"caughtUp,omitempty"` // see dirRecord.BeganBlank
}

// maxVotes limits the stored votes. It leaves room for the names of earlier deploys.
const maxVotes = 4 * maxOpenShards

// updateVote changes the vote for the shards with a name. If there are too many, it
// forgets the oldest.
func (r *dirRecord) updateVote(name string, change func(*vote)) {
	v, isKnown := r.Votes[name]
	if !isKnown && len(r.Votes) >= maxVotes {
		byAge := func(a, b string) int { return cmp.Compare(r.Votes[a].Clock, r.Votes[b].Clock) }
		delete(r.Votes, slices.MinFunc(slices.Collect(maps.Keys(r.Votes)), byAge))
	}
	if r.Votes == nil {
		r.Votes = make(map[string]vote)
	}
	change(&v)
	r.Votes[name] = v
}

// LoadRecord implements runner.Votes.
func (n shardsHost) LoadRecord(name string) (_ shards.Record, isRead bool) {
	isRead = isClosed(n.disk.opened)
	n.mu.RLock()
	defer n.mu.RUnlock()
	return n.disk.record.Votes[name].Record, isRead
}

// SetRecords implements runner.Votes.
func (n shardsHost) SetRecords(byName map[string]shards.Record) {
	n.updateRecord(func(r *dirRecord) {
		for name, record := range byName {
			r.updateVote(name, func(v *vote) { v.Record = record })
		}
	})
}

// AwaitDisk implements runner.Votes.
func (n shardsHost) AwaitDisk(ctx context.Context) { _ = n.syncDisk(ctx) } // the disk reports its errors

// IsIntact implements runner.VoterMemory.
func (n shardsHost) IsIntact(name string) bool {
	n.mu.RLock()
	defer n.mu.RUnlock()
	r := &n.disk.record
	return n.opts.Dir != "" && (!r.BeganBlank || r.Votes[name].HasCaughtUp)
}

// NoteIntact implements runner.VoterMemory.
func (n shardsHost) NoteIntact(name string) {
	n.updateRecord(func(r *dirRecord) { r.updateVote(name, func(v *vote) { v.HasCaughtUp = true }) })
}
