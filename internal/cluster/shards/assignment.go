package shards

import (
	"slices"

	"github.com/memberlist/memberlist/internal/util/hashing"
)

// Index returns the shard of a key.
func Index(key string, count int) int {
	fraction := hashing.String(key) >> 32 // in units of 2^-32
	return int(fraction * uint64(count) >> 32)
}

// Method is a way to assign shards to members. With each method, the result
// depends only on the set of members, so they need not agree on anything else.
type Method uint8

const (
	// Even is like Rendezvous, but skips members that have their share. The
	// loads differ by at most one, and some shards move between members that
	// stay.
	Even Method = iota
	// Rendezvous gives each shard to the member with the highest rank for it,
	// as package owners does for keys. Only those shards move that a member
	// gains or loses, and the loads are random.
	Rendezvous
)

// Assignment says which member should run which shard. It is immutable.
type Assignment struct {
	Members []string // the members that take shards, sorted
	Owners  []int32  // for each shard, an index of Members; empty if there are none

	method    Method
	favorites []int32 // like Owners, by the method Rendezvous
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
// on a, which only saves work.
func (a *Assignment) next(members []string, count int, method Method, salt uint64) *Assignment {
	if count == len(a.Owners) && method == a.method && slices.Equal(members, a.Members) {
		return a
	}
	r := newRanking(members, salt)
	favorites := a.nextFavorites(members, count, r)
	b := &Assignment{Members: members, Owners: favorites, method: method, favorites: favorites}
	if method == Even && count > 0 {
		b.Owners = evenOut(favorites, r)
	}
	return b
}

// nextFavorites returns the member with the highest rank for each shard. If
// that of a remains, only the new members can outrank it.
func (a *Assignment) nextFavorites(members []string, count int, r ranking) []int32 {
	const gone = -1 // the new index of a member that has none
	newIndex := slices.Repeat([]int32{gone}, len(a.Members))
	var added []int32
	for i, name := range members {
		if before, found := slices.BinarySearch(a.Members, name); found {
			newIndex[before] = int32(i)
		} else {
			added = append(added, int32(i))
		}
	}
	favorites, all := make([]int32, count), r.all()
	for shard := range favorites {
		if shard < len(a.favorites) && newIndex[a.favorites[shard]] != gone {
			favorites[shard] = r.highest(shard, newIndex[a.favorites[shard]], added)
		} else {
			favorites[shard] = r.highest(shard, all[0], all[1:])
		}
	}
	return favorites
}

// ranking gives each pair of a member and a shard a pseudo-random rank. Members
// are identified by their index. All versions must compute the same ranks.
type ranking struct {
	hashes []uint64 // of the names of the members
	salt   uint64
}

func newRanking(members []string, salt uint64) ranking {
	r := ranking{make([]uint64, len(members)), salt}
	for i, name := range members {
		r.hashes[i] = hashing.String(name)
	}
	return r
}

// all returns the indexes of all members.
func (r ranking) all() []int32 {
	all := make([]int32, len(r.hashes))
	for i := range all {
		all[i] = int32(i)
	}
	return all
}

func (r ranking) rank(shard int, member int32) uint64 {
	return hashing.Mix(r.hashes[member] ^ hashing.Mix(r.salt+uint64(shard)))
}

// highest returns the member with the highest rank for a shard, among best and
// its rivals.
func (r ranking) highest(shard int, best int32, rivals []int32) int32 {
	bestRank := r.rank(shard, best)
	for _, rival := range rivals {
		if rank := r.rank(shard, rival); rank > bestRank || rank == bestRank && rival < best {
			best, bestRank = rival, rank
		}
	}
	return best
}
