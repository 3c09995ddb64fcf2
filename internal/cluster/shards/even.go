package shards

import (
	"container/heap"
	"slices"
)

// evenOut returns the owners of the shards by the method Even: it takes all
// pairs of a shard and a member by falling rank, and skips those whose shard
// has an owner or whose member is full.
//
// Sorting all pairs would be too slow. So the queue has only one pair for each
// shard, at first that with its favorite. If the member turns out to be full,
// the shard goes back with the best member that is not.
func evenOut(favorites []int32, r ranking) []int32 {
	queue := make(pairs, len(favorites))
	for shard, member := range favorites {
		queue[shard] = pair{r.rank(shard, member), int32(shard), member}
	}
	heap.Init(&queue)
	owners := make([]int32, len(favorites))
	loads := newLoads(len(favorites), r.all())
	for len(queue) > 0 {
		shard, member := queue[0].shard, queue[0].member
		if loads.isFull(member) {
			member = r.highest(int(shard), loads.open[0], loads.open[1:])
			queue[0] = pair{r.rank(int(shard), member), shard, member}
			heap.Fix(&queue, 0)
			continue
		}
		owners[shard] = member
		loads.add(member)
		heap.Pop(&queue)
	}
	return owners
}

// loads counts the shards of each member. All members get the same share, and
// those that exceed it first keep the shards that are left over, one each.
type loads struct {
	shards   []int // by member
	share    int
	leftOver int     // shards above the shares that no member has yet
	open     []int32 // the members that are not full
}

func newLoads(count int, members []int32) *loads {
	return &loads{shards: make([]int, len(members)), share: count / len(members), leftOver: count % len(members), open: members}
}

func (l *loads) isFull(member int32) bool {
	if l.leftOver > 0 {
		return l.shards[member] > l.share
	}
	return l.shards[member] >= l.share
}

// add counts a shard for a member that is not full.
func (l *loads) add(member int32) {
	l.shards[member]++
	if l.shards[member] > l.share {
		l.leftOver--
	}
	if l.isFull(member) {
		l.open = slices.DeleteFunc(l.open, l.isFull)
	}
}

// pair is a shard and a member that could own it.
type pair struct {
	rank          uint64
	shard, member int32
}

// pairs is a heap with the highest rank first.
type pairs []pair

func (p pairs) Len() int      { return len(p) }
func (p pairs) Swap(i, j int) { p[i], p[j] = p[j], p[i] }
func (p *pairs) Push(x any)   { *p = append(*p, x.(pair)) }

func (p pairs) Less(i, j int) bool {
	return p[i].rank > p[j].rank || p[i].rank == p[j].rank && p[i].shard < p[j].shard
}

// Pop returns nil, because the pair would have to be allocated.
func (p *pairs) Pop() any {
	*p = (*p)[:len(*p)-1]
	return nil
}
