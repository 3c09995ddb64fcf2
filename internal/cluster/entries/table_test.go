package entries

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/memberlist/memberlist/internal/util/hashing"
)

// TestTable compares a table that grows and shrinks with a Go map. Every three
// keys have the same hash.
func TestTable(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 1))
	var got table
	want := make(map[int]*Entry)
	hash := func(i int) uint64 { return hashing.Mix(uint64(i / 3)) }
	for step := range 20_000 {
		i := random.IntN(3000)
		if step < 5000 || random.IntN(50) == 0 {
			want[i] = &Entry{Key: fmt.Sprint(i), Hash: random.Uint64(), Expired: random.IntN(5) == 0}
			got.put(hash(i), want[i])
		} else if e := want[i]; e != nil {
			got.remove(hash(i), e.Key)
			delete(want, i)
		}
		if step%500 != 0 {
			continue
		}
		k := random.IntN(13)
		digests := make([]uint64, 1<<k)
		for i, e := range want {
			digests[BucketOf(hash(i), k)] += e.share()
			if !slices.Contains(got.withHash(hash(i)), slot{hash(i), e}) {
				t.Fatalf("step %d: key %d is missing", step, i)
			}
		}
		selected := slices.Collect(got.selection(k, slices.Repeat([]bool{true}, 1<<k)))
		if !slices.Equal(got.digests(k), digests) || got.stored != len(want) || got.count != len(selected) {
			t.Fatalf("step %d: wrong digests, or %d entries instead of %d", step, got.stored, len(want))
		}
	}
}
