package shards

import (
	"slices"

	"github.com/memberlist/memberlist/internal/shared/owners"
)

// Index returns the shard of a key.
func Index(key string, count int) int { return int(owners.Hash(key) >> 32 * uint64(count) >> 32) }

// Assignment says which member should run which shard, by rendezvous hashing:
// see package owners. It is immutable.
type Assignment struct {
	Members []string // the members that take shards, sorted
	Owners  []int32  // for each shard, an index of Members; empty if there are none
}

// Owner returns the name of the owner of a shard, or "".
func (a *Assignment) Owner(shard int) string {
	if shard >= len(a.Owners) {
		return ""
	}
	return a.Members[a.Owners[shard]]
}

// shardsOf returns the shards of a member.
func (a *Assignment) shardsOf(name string) (s Set) {
	if member, found := slices.BinarySearch(a.Members, name); found {
		for shard, owner := range a.Owners {
			if int(owner) == member {
				s.add(shard)
			}
		}
	}
	return s
}

// next returns the assignment of count shards to other members. salt makes the
// owners of shards with different names independent. The result does not depend
// on a, which only saves work: an owner that remains can lose only to a new member.
func (a *Assignment) next(members []string, count int, salt uint64) *Assignment {
	if count == len(a.Owners) && slices.Equal(members, a.Members) {
		return a
	}
	moved := slices.Repeat([]int32{-1}, len(a.Members)) // the new index of each earlier member
	hashes := make([]uint64, len(members))
	var all, added []int32
	for i, name := range members {
		hashes[i], all = owners.Hash(name), append(all, int32(i))
		if before, found := slices.BinarySearch(a.Members, name); found {
			moved[before] = int32(i)
		} else {
			added = append(added, int32(i))
		}
	}
	b := &Assignment{Members: members, Owners: make([]int32, count)}
	for shard := range b.Owners {
		owner, rivals := int32(0), all
		if shard < len(a.Owners) && moved[a.Owners[shard]] >= 0 {
			owner, rivals = moved[a.Owners[shard]], added
		}
		b.Owners[shard] = highest(hashes, owners.Mix(salt+uint64(shard)), owner, rivals)
	}
	return b
}

// highest returns the member with the highest rank for a shard, among best and its
// rivals.
func highest(hashes []uint64, shard uint64, best int32, rivals []int32) int32 {
	bestRank := owners.Mix(hashes[best] ^ shard)
	for _, rival := range rivals {
		if rank := owners.Mix(hashes[rival] ^ shard); rank > bestRank || rank == bestRank && rival < best {
			best, bestRank = rival, rank
		}
	}
	return best
}
