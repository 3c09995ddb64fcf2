package runner

import (
	"slices"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/shards"
)

// sightings are the shards that other members have lately said to run, in their
// messages to this one. A member that runs a shard of this one says so in each
// probe interval.
type sightings map[string][]sighting

type sighting struct {
	shards shards.Set // not empty
	until  time.Time
}

// note records another member's message, which is valid for a while.
func (s sightings) note(msg *shards.Message, ttl time.Duration) {
	if msg.Kind != shards.Report && msg.Kind != shards.Notice {
		return
	}
	if msg.Kind == shards.Report { // it has all shards, but a notice only those of one epoch
		delete(s, msg.From)
	}
	if !msg.Shards.Empty() {
		s[msg.From] = append(s[msg.From], sighting{msg.Shards, time.Now().Add(ttl)})
	}
}

// recent returns the shards by member, and forgets the sightings that are too
// old.
func (s sightings) recent() map[string]shards.Set {
	byMember := make(map[string]shards.Set, len(s))
	now := time.Now()
	for name, list := range s {
		s[name] = slices.DeleteFunc(list, func(seen sighting) bool { return !now.Before(seen.until) })
		for _, seen := range s[name] {
			byMember[name] = byMember[name].Union(seen.shards)
		}
		if len(s[name]) == 0 {
			delete(s, name)
		}
	}
	return byMember
}

// runnerOf returns a member that has a shard, or "".
func runnerOf(byMember map[string]shards.Set, shard int) string {
	for name, set := range byMember {
		if set.Has(shard) {
			return name
		}
	}
	return ""
}
