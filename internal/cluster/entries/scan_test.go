package entries

import (
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

// changingMap makes random changes of all kinds.
type changingMap struct {
	*testStore
	m      *Map
	random *rand.Rand
}

const changingKeys = 12_000 // several steps through the table

func (c *changingMap) change(n int) {
	deletes := c.random.IntN(3) == 0 // so that the table also shrinks
	for range n {
		key, value := fmt.Sprint(c.random.IntN(changingKeys)), fmt.Sprint(c.random.Int())
		switch e, choice := c.m.Find(key), c.random.IntN(4); {
		case deletes && e != nil:
			c.Remove(c.m, e)
		case deletes || choice == 0:
			c.must(c.Delete(c.m, key))
		case choice == 1:
			c.Merge(c.m, &Entry{Key: key, Value: value, Writer: "a", Version: c.wall + 1})
		default:
			c.must(c.Put(c.m, key, value, time.Duration(choice-2)*time.Second))
		}
	}
	switch c.random.IntN(8) {
	case 0:
		c.m.Writes = WriteDrafts
	case 1, 2, 3:
		c.m.Writes = WriteOrdinary
		c.PublishDrafts(c.m, false)
	}
	c.at(c.now + 300*time.Millisecond)
	c.events = events{}
}

// values returns what Get returns for the keys with a prefix, as sorted pairs.
func (c *changingMap) values(prefix string) (pairs []string) {
	for i := range changingKeys {
		key := fmt.Sprint(i)
		if v, ok := c.m.Get(key); ok && strings.HasPrefix(key, prefix) {
			pairs = append(pairs, key+" "+v.Data)
		}
	}
	slices.Sort(pairs)
	return pairs
}

func TestScanIsSnapshot(t *testing.T) {
	s, m := newStore(t)
	s.MaxBytes = 1 << 30
	c := changingMap{s, m, longtest.Rand(t)}
	for round := range longtest.Runs(12, 200) {
		c.change(changingKeys)
		prefix := []string{"", "", "1", "10", "x"}[c.random.IntN(5)]
		limit := []int{math.MaxInt, 0, 7, 700}[c.random.IntN(4)]
		scan, isSorted := m.ScanSorted(prefix, limit), round%2 == 0
		if !isSorted {
			scan, prefix, limit = m.ScanAll(), "", math.MaxInt
		}
		if !scan.Step() {
			c.change(100)
			scan.Begin()
		}
		want := c.values(prefix)
		for isDone := len(m.scans) == 0; !isDone; isDone = scan.Step() {
			c.change([]int{0, 30, 3000}[c.random.IntN(3)])
		}
		scan.End()
		var got []string
		for key, v := range scan.Snapshot().All {
			got = append(got, key+" "+v.Data)
		}
		if !isSorted {
			slices.Sort(got)
		}
		if want = want[:min(len(want), limit)]; !slices.Equal(got, want) || len(m.scans) > 0 {
			t.Fatalf("round %d, prefix %q, limit %d: the %d values differ from the %d at the beginning", round, prefix, limit, len(got), len(want))
		}
	}
}

func TestScanTakesShortSteps(t *testing.T) {
	s, m := newStore(t)
	s.MaxBytes = 1 << 30
	const keys = 20_000
	for i := range keys {
		s.must(s.Put(m, fmt.Sprintf("%05d", i), "v", 0))
	}
	for name, test := range map[string]struct {
		scan           *Scan
		reads, perStep int
	}{
		"a prefix": {m.ScanSorted("0123", math.MaxInt), 10, 10},
		"a limit":  {m.ScanSorted("", 100), 100, 100},
		"sorted":   {m.ScanSorted("", math.MaxInt), keys, keysPerStep},
		"all":      {m.ScanAll(), keys, bucketsPerStep * BucketSize},
	} {
		for !test.scan.Step() {
		}
		longest := slices.MaxFunc(test.scan.steps, func(a, b []*Entry) int { return len(a) - len(b) })
		if len(longest) > test.perStep || test.scan.found != test.reads || len(maps.Collect(test.scan.Snapshot().All)) != test.reads {
			t.Errorf("%s: the scan reads %d entries, and %d in one step", name, test.scan.found, len(longest))
		}
	}
}
