package entries

import (
	"testing"
	"time"
)

// putDefault writes the key "k" before the map has loaded, and publishes it.
func (s *testStore) putDefault(m *Map, value string, ttl time.Duration) {
	m.Writes = WriteDrafts
	s.must(s.Put(m, "k", value, ttl))
	m.Writes = WriteOrdinary
	s.PublishDrafts(m, false)
}

// sent returns the entry of the key "k" as another member receives it.
func sent(m *Map) *Entry {
	e := m.Find("k")
	return &Entry{Key: e.Key, Value: e.Value, Writer: e.Writer, Version: e.Version, Deleted: e.Deleted, TTL: e.TTL, Written: e.Written}
}

// Two members write a key without seeing each other, and then exchange their entries.
func TestDefaultMeetsUnseenChange(t *testing.T) {
	const earlier, now, later = 9 * time.Second, 10 * time.Second, 11 * time.Second
	put := func(s *testStore, m *Map) { s.must(s.Put(m, "k", "other", 0)) }
	putWeak := func(s *testStore, m *Map) { m.Writes = WriteWeak; put(s, m) }
	putDefault := func(s *testStore, m *Map) { s.putDefault(m, "other", 0) }
	putBrief := func(s *testStore, m *Map) { s.must(s.Put(m, "k", "other", time.Millisecond)) }
	remove := func(s *testStore, m *Map) { s.must(s.Delete(m, "k")) }
	for name, test := range map[string]struct {
		at     time.Duration
		change func(*testStore, *Map)
		want   string
	}{
		"earlier value":      {earlier, put, "other"},
		"later value":        {later, put, "other"},
		"earlier weak value": {earlier, putWeak, "default"},
		"later weak value":   {later, putWeak, "default"},
		"earlier default":    {earlier, putDefault, "default"},
		"later default":      {later, putDefault, "other"},
		"earlier deletion":   {earlier, remove, "default"},
		"later deletion":     {now + time.Millisecond, remove, ""},
		"earlier expiry":     {earlier, putBrief, "default"},
		"later expiry":       {later, putBrief, ""},
	} {
		t.Run(name, func(t *testing.T) {
			a, ours := newStore(t)
			a.at(now)
			a.putDefault(ours, "default", 0)
			b, theirs := newStore(t)
			b.at(test.at)
			test.change(b, theirs)
			fromA, fromB := sent(ours), sent(theirs)
			a.at(2 * now)
			b.at(2 * now)
			a.Merge(ours, fromB)
			b.Merge(theirs, fromA)
			x, _ := ours.Get("k")
			y, _ := theirs.Get("k")
			if x.Data != test.want || x != y {
				t.Errorf("the members have %+v and %+v, want %q", x, y, test.want)
			}
		})
	}
}

func TestDeletedDefaultStaysDeletedDespiteSlowClock(t *testing.T) {
	a, ours := newStore(t)
	a.at(time.Hour)
	a.putDefault(ours, "default", 0)
	slow, theirs := newStore(t)
	slow.Self = "slow"
	slow.Merge(theirs, sent(ours))
	slow.must(slow.Delete(theirs, "k"))
	slow.Merge(theirs, sent(ours))
	if v, ok := theirs.Get("k"); ok {
		t.Errorf("the default is back: %+v", v)
	}
}

func TestDefaultAfterExpiredDefaultStillYields(t *testing.T) {
	s, m := newStore(t)
	s.putDefault(m, "first", time.Millisecond)
	first := sent(m)
	s.at(2 * time.Millisecond)
	s.putDefault(m, "second", 0)
	if second := sent(m); second.Version <= first.Version {
		t.Errorf("%+v does not replace %+v", second, first)
	}
	if s.Merge(m, &Entry{Key: "k", Value: "chosen", Version: startWall - 1}) != Stored {
		t.Error("the second default replaces a value that its writer has not seen")
	}
}

// deleteDraft deletes the key "k" before the map has loaded, and publishes that.
func (s *testStore) deleteDraft(m *Map) {
	m.Writes = WriteDrafts
	s.must(s.Delete(m, "k"))
	m.Writes = WriteOrdinary
	s.PublishDrafts(m, false)
}

// Each draft raises the key's version by defaultUnit, so its time runs ahead of the clock.
func TestDefaultAfterDraftDeletionsInOneSecond(t *testing.T) {
	s, m := newStore(t)
	for range 3 {
		s.deleteDraft(m)
	}
	newcomer, loading := newStore(t)
	newcomer.at(100 * time.Millisecond)
	loading.Writes = WriteDrafts
	newcomer.must(newcomer.Put(loading, "k", "default", 0))
	newcomer.Merge(loading, sent(m))
	loading.Writes = WriteOrdinary
	newcomer.PublishDrafts(loading, false)
	s.Merge(m, sent(loading))
	if v, _ := m.Get("k"); v.Data != "default" {
		t.Errorf("the default is lost, and the key has %+v", m.Find("k"))
	}
}

// The draft would be ignored if the value had arrived in time.
func TestDraftDeletesNoUnseenValue(t *testing.T) {
	s, m := newStore(t)
	s.deleteDraft(m)
	if s.Merge(m, &Entry{Key: "k", Value: "chosen", Version: startWall - 1}) != Stored {
		t.Error("the value is deleted")
	}
}

// In a map that is in use, a draft needs no promotion.
func TestDraftInUsedMap(t *testing.T) {
	const written = time.Minute + 500*time.Millisecond
	publish := func(t *testing.T) (*testStore, *Map) {
		s, m := newStore(t)
		s.must(s.Put(m, "other", "v", 0))
		s.at(written)
		s.putDefault(m, "draft", 0)
		return s, m
	}
	t.Run("a member with a slow clock deletes it", func(t *testing.T) {
		s, m := publish(t)
		version := max(startWall, sent(m).Version+seenStep)
		s.Merge(m, &Entry{Key: "k", Writer: "slow", Version: version, Deleted: true, TTL: time.Hour, Written: written})
		if v, ok := m.Get("k"); ok {
			t.Errorf("the deletion is undone: %+v", v)
		}
	})
	t.Run("a member remembers an expiry", func(t *testing.T) {
		_, m := publish(t)
		if e := sent(m); !e.newerThan(&Entry{Key: "k", Version: startWall, Expired: true}) {
			t.Errorf("%+v loses to the expired value", e)
		}
	})
	t.Run("the key has expired in the same second", func(t *testing.T) {
		_, ours := publish(t)
		replica, theirs := newStore(t)
		replica.at(written - 200*time.Millisecond)
		replica.must(replica.Put(theirs, "k", "brief", 100*time.Millisecond))
		replica.at(written)
		if replica.Merge(theirs, sent(ours)) != Stored {
			t.Error("the draft is lost")
		}
	})
}
