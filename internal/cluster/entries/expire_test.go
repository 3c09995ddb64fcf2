package entries

import (
	"testing"
	"time"
)

// A KV deletes an expired key when it is read, and again after each failover.
func TestDeleteOfRememberedKeyTakesNoLastingRoom(t *testing.T) {
	for deletes := 1; deletes <= 2; deletes++ {
		s, m := newStore(t)
		s.must(s.Put(m, "k", "v", time.Second))
		s.advance(time.Minute, true)
		for range deletes {
			s.must(s.Delete(m, "k"))
		}
		s.advance(time.Minute+ShortTTL, true)
		if s.Used() != 0 {
			t.Errorf("after %d deletes, the key takes %d bytes", deletes, s.Used())
		}
		s.advance(s.TombstoneTTL-time.Second, false)
		s.Merge(m, &Entry{Key: "k", Value: "older", Version: startWall - 1})
		if m.Len() != 0 {
			t.Errorf("after %d deletes, an older value has returned", deletes)
		}
	}
}
