package entries

import (
	"fmt"
	"testing"
	"time"
)

// testStore is a Store with a clock.
type testStore struct {
	Store
	t testing.TB
}

// newStore returns the store of a member "b" and an empty map.
func newStore(t testing.TB) (*testStore, *Map) {
	s := &testStore{Store{Self: "b", MaxBytes: 1 << 20, TombstoneTTL: time.Hour}, t}
	s.at(0)
	return s, &Map{Ref: NewRef(KindMap, "test")}
}

// startWall is the system clock at the beginning of a test.
const startWall = 1_700_000_000_000_000

// at sets the time.
func (s *testStore) at(now time.Duration) { s.advance(now, false) }

func (s *testStore) advance(now time.Duration, isAnyoneAbsent bool) {
	s.Advance(Time{Now: now, Wall: startWall + uint64(now.Microseconds())}, isAnyoneAbsent)
}

func (s *testStore) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func TestWhichChangeWins(t *testing.T) {
	const version = startWall
	rising := []Entry{
		{Version: weakVersion(startWall+1e6, nil), Writer: "z", Value: "later weak value"},
		{Version: weakVersion(startWall, nil), Writer: "a", Value: "earlier weak value"},
		{Version: version - 1, Writer: "z", Value: "z"},
		{Version: version, Writer: "a", Value: "x"},
		{Version: version, Writer: "a", Value: "y"},
		{Version: version, Writer: "a", Deleted: true, TTL: time.Hour},
		{Version: version, Writer: "c", Value: "a"},
	}
	for i, first := range rising {
		for j, second := range rising {
			s, m := newStore(t)
			copies := []Entry{first, second}
			s.Merge(m, &copies[0])
			s.Merge(m, &copies[1])
			if got, want := m.Find(""), rising[max(i, j)]; got.Version != want.Version || got.Writer != want.Writer || got.Value != want.Value {
				t.Errorf("after %+v and %+v, the map has %+v", first, second, got)
			}
		}
	}
}

func TestWhenKeyIsForgotten(t *testing.T) {
	put := func(ttl time.Duration) func(*testStore, *Map) {
		return func(s *testStore, m *Map) { s.must(s.Put(m, "k", "v", ttl)) }
	}
	remove := func(s *testStore, m *Map) { s.must(s.Delete(m, "k")) }
	for name, test := range map[string]struct {
		changes        []func(*testStore, *Map)
		isAnyoneAbsent bool
		want           time.Duration
	}{
		"deleted value":            {[]func(*testStore, *Map){put(0), remove}, false, time.Hour},
		"deleted without value":    {[]func(*testStore, *Map){remove}, false, ShortTTL},
		"deleted with a TTL":       {[]func(*testStore, *Map){put(20 * time.Minute), remove}, false, 20 * time.Minute},
		"deleted with a short TTL": {[]func(*testStore, *Map){put(time.Second), remove}, false, ShortTTL},
		"deleted twice with a TTL": {[]func(*testStore, *Map){put(20 * time.Minute), remove, remove}, false, 20 * time.Minute},
		"deleted with a long TTL":  {[]func(*testStore, *Map){put(5 * time.Hour), remove}, false, time.Hour},
		"deleted over a value":     {[]func(*testStore, *Map){put(0), put(time.Second), remove}, false, time.Hour},
		"deleted during absence":   {[]func(*testStore, *Map){put(time.Second), remove}, true, time.Hour},
		"expired":                  {[]func(*testStore, *Map){put(time.Second)}, false, ShortTTL},
		"updated with its TTL":     {[]func(*testStore, *Map){put(time.Second), put(999 * time.Millisecond)}, false, ShortTTL},
		"expired over a value":     {[]func(*testStore, *Map){put(0), put(time.Second)}, false, time.Hour},
		"expired during absence":   {[]func(*testStore, *Map){put(time.Second)}, true, time.Hour},
	} {
		s, m := newStore(t)
		for _, change := range test.changes {
			change(s, m)
		}
		var now time.Duration
		for ; m.Find("k") != nil && now < 10*time.Hour; now += time.Second {
			s.advance(now, test.isAnyoneAbsent)
		}
		if now < test.want || now > test.want+max(ShortTTL, test.want/8)+5*time.Second || s.Size() != 0 {
			t.Errorf("%s: forgotten after %v, want a little more than %v; %d bytes remain", name, now, test.want, s.Size())
		}
	}
}

// Members evict one after the other, and compare their maps in between.
func TestEvictedTombstoneIsNotStoredAgain(t *testing.T) {
	s, m := newStore(t)
	receive := func(key string) {
		s.Merge(m, &Entry{Key: key, Version: startWall + 1, Deleted: true, TTL: time.Hour})
	}
	s.must(s.Put(m, "stale", "v", 0))
	receive("evicted")
	s.at(10 * time.Minute)
	s.Evict(time.Minute)
	receive("evicted")
	receive("stale")
	if m.Find("evicted") != nil || m.Len() != 0 {
		t.Errorf("the map has %+v and %+v", m.Find("evicted"), m.Find("stale"))
	}
	s.at(10*time.Minute + ShortTTL)
	if receive("evicted"); m.Find("evicted") == nil {
		t.Error("the map never converges with one that keeps the tombstone")
	}
}

func TestFullStorePutsNoRecentEntryInDoubt(t *testing.T) {
	s, m := newStore(t)
	s.must(s.Put(m, "k", "v", 0))
	s.must(s.Put(m, "k", "v", time.Second))
	s.must(s.Put(m, "large", string(make([]byte, s.MaxBytes-2*Overhead-20)), 0))
	s.at(time.Minute)
	s.must(s.Put(m, "new", "v", 0))
	if m.Find("k") != nil || m.Forgotten() >= startWall {
		t.Errorf("the map has %+v, and doubts versions up to %d", m.Find("k"), m.Forgotten())
	}
}

// Between the steps, the room is free, and the keys can be written again.
func TestEvictionTakesSteps(t *testing.T) {
	s, m := newStore(t)
	const keys = 6000
	for i := range keys {
		s.Merge(m, &Entry{Key: fmt.Sprint(i), Version: startWall, Deleted: true, TTL: time.Hour})
	}
	s.at(time.Minute)
	if s.Evict(time.Second); m.Count() < keys*9/10 {
		t.Errorf("one step has left %d of %d tombstones", m.Count(), keys)
	}
	s.must(s.Put(m, "large", string(make([]byte, s.MaxBytes/2)), 0))
	for i := 0; i < keys; i += 100 {
		s.must(s.Put(m, fmt.Sprint(i), "v", 0))
	}
	for s.Next() <= time.Minute {
		s.at(time.Minute)
	}
	if s.TombstoneBytes() != 0 || m.Len() != 1+keys/100 {
		t.Errorf("%d bytes of tombstones and %d values remain", s.TombstoneBytes(), m.Len())
	}
}
