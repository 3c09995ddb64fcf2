package entries

import (
	"testing"
	"time"
)

// newStoreWithFloor returns a store whose floor has replaced the tombstone of the
// key "deleted", and the value that the key had. The key "kept" is as old.
func newStoreWithFloor(t *testing.T) (s *testStore, m *Map, deleted Entry) {
	s, m = newStore(t)
	s.must(s.Put(m, "kept", "v", 0))
	s.must(s.Put(m, "deleted", "v", 0))
	deleted = Entry{Key: "deleted", Value: "v", Writer: s.Self, Version: m.Find("deleted").Version}
	s.at(time.Second)
	s.must(s.Delete(m, "deleted"))
	s.at(10 * time.Minute)
	s.must(s.Put(m, "recent", "v", 0))
	s.must(s.Delete(m, "recent"))
	s.RaiseFloor(m, Floor{From: 1, UpTo: s.NextFloor(m, time.Minute)})
	s.at(10 * time.Minute)
	return s, m, deleted
}

func TestFloorReplacesOnlyOldTombstones(t *testing.T) {
	_, m, _ := newStoreWithFloor(t)
	for key, want := range map[string]bool{"deleted": false, "kept": true, "recent": true} {
		if got := m.Find(key); (got != nil) != want {
			t.Errorf("the key %s has the entry %+v", key, got)
		}
	}
}

// The tombstone is needed only until the sender has it.
func TestDeletedValueBelowFloorGetsShortTombstone(t *testing.T) {
	s, m, deleted := newStoreWithFloor(t)
	s.Merge(m, &deleted)
	if got := m.Find("deleted"); got == nil || !got.Deleted || !got.newerThan(&deleted) || got.TTL > ShortTTL {
		t.Errorf("the key has the entry %+v", got)
	}
}

func TestLivingKeyBelowFloorTakesNewerValue(t *testing.T) {
	s, m, _ := newStoreWithFloor(t)
	s.Merge(m, &Entry{Key: "kept", Value: "newer", Writer: "c", Version: m.Floor().UpTo})
	if got := m.Find("kept"); got.Value != "newer" {
		t.Errorf("the key has the entry %+v", got)
	}
}

// Other members would take a new key below the floor for a deleted one.
func TestWriteWithSlowClockIsAboveFloor(t *testing.T) {
	s, m := newStore(t)
	s.RaiseFloor(m, Floor{From: 1, UpTo: startWall + 1e6})
	s.must(s.Put(m, "new", "v", 0))
	if got := m.Find("new"); m.Floor().Has(got) {
		t.Errorf("the version %d is in the floor %v", got.Version, m.Floor())
	}
}

func TestFloorNeverShrinks(t *testing.T) {
	s, m := newStore(t)
	for _, f := range []Floor{{20, 30}, {10, 25}, {}, {15, 40}, {20, 30}} {
		before := m.Floor()
		s.RaiseFloor(m, f)
		if got := m.Floor(); before.UpTo != 0 && (got.From > before.From || got.UpTo < before.UpTo) {
			t.Errorf("%v has changed the floor from %v to %v", f, before, got)
		}
	}
	if want := (Floor{10, 40}); m.Floor() != want {
		t.Errorf("the floor is %v, want %v", m.Floor(), want)
	}
}
