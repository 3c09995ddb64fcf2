package entries

import "testing"

func TestDoubtEndsWhenValueArrives(t *testing.T) {
	s, m := newStore(t)
	receive := func(key string) { s.Merge(m, &Entry{Key: key, Value: "v", Writer: "a", Version: startWall}) }
	for _, key := range []string{"trusted", "confirmed", "deleted"} {
		receive(key)
	}
	s.Doubt(m, m.Find("confirmed"))
	s.Doubt(m, m.Find("deleted"))
	receive("confirmed")
	for _, key := range []string{"trusted", "confirmed", "deleted", "missing"} {
		if got := m.IsDoubted(key); got != (key == "deleted") {
			t.Errorf("the key %s is in doubt: %v", key, got)
		}
	}
	if removed := s.RemoveDoubted(m); len(removed) != 1 || removed[0].Key != "deleted" {
		t.Errorf("removed %v, want only the deleted key", removed)
	}
}
