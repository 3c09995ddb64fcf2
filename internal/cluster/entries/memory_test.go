package entries

import (
	"fmt"
	"runtime"
	"testing"
	"time"
)

// fill writes new keys until Used reaches limit or the store is full. If deletes
// is true, it leaves their tombstones.
func (s *testStore) fill(m *Map, limit int, deletes bool) {
	for s.Used() < limit {
		key := fmt.Sprintf("%036d", m.Count())
		if s.Put(m, key, "", 0) != nil {
			return
		}
		if deletes {
			s.must(s.Delete(m, key))
		}
		s.events = events{}
	}
}

// fillWithExpired lets keys expire that take half of MaxBytes.
func (s *testStore) fillWithExpired(m *Map) {
	for i := 0; s.Used() < s.MaxBytes/2; i++ {
		s.must(s.Put(m, fmt.Sprintf("e%035d", i), "", time.Second))
		s.events = events{}
	}
	s.at(s.now + time.Second)
}

func TestTombstonesLeaveRoomForExpiredKeys(t *testing.T) {
	s, m := newStore(t)
	s.must(s.Put(m, "k", "replaced", 0))
	stale := sent(m)
	s.must(s.Put(m, "k", "brief", time.Second))
	s.fillWithExpired(m)
	s.fill(m, s.MaxBytes, true)
	s.Merge(m, &Entry{Key: "received", Value: string(make([]byte, Overhead)), Version: startWall})
	s.Merge(m, stale)
	if v, ok := m.Get("k"); ok {
		t.Errorf("the replaced value is back: %+v", v)
	}
}

func TestExpiredKeysInFullStoreAreBounded(t *testing.T) {
	for _, test := range []struct{ tombstones, excess int }{{0, 0}, {1, 1}, {2, 2}, {3, 2}, {16, 2}} { // in sixteenths of MaxBytes
		const oneEntry = Overhead + 36
		s, m := newStore(t)
		s.fillWithExpired(m)
		s.fill(m, test.tombstones*s.MaxBytes/16, true)
		s.fill(m, s.MaxBytes, false)
		if s.Used() <= s.MaxBytes-oneEntry || s.Size() > (16+test.excess)*s.MaxBytes/16+oneEntry {
			t.Errorf("%+v: the store refuses writes at %d of %d bytes, and holds %d", test, s.Used(), s.MaxBytes, s.Size())
		}
	}
}

// BenchmarkFullStore reports the heap of a store of the default size that is full
// of tombstones, and has as many expired keys as it keeps.
func BenchmarkFullStore(b *testing.B) {
	for b.Loop() {
		s, m := newStore(b)
		s.MaxBytes = 64 << 20
		s.fillWithExpired(m)
		s.fill(m, s.MaxBytes, true)
		var stats runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&stats)
		b.ReportMetric(float64(stats.HeapAlloc)/1e6, "heap-MB")
		b.ReportMetric(float64(s.Size())/1e6, "counted-MB")
	}
}

// Users have chosen MaxBytes by this figure, and their stored data must still fit.
func TestEntryCounts160Bytes(t *testing.T) {
	s, m := newStore(t)
	s.fill(m, s.MaxBytes, false)
	if want := s.MaxBytes / (160 + 36); m.Len() != want {
		t.Errorf("%d bytes hold %d keys of 36 bytes, want %d", s.MaxBytes, m.Len(), want)
	}
}
