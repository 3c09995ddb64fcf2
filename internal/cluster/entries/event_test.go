package entries

import (
	"testing"
	"time"
)

// Another member's tombstone arrives a moment before the TTL ends here.
func TestReceivedExpiryIsNoDeletion(t *testing.T) {
	for name, test := range map[string]struct {
		tombstone Entry
		ttl       time.Duration
		want      bool
	}{
		"an expiry":                   {Entry{Version: startWall, Writer: "a"}, time.Second, true},
		"a deletion":                  {Entry{Version: startWall + 1, Writer: "a"}, time.Second, false},
		"a deletion at the same time": {Entry{Version: startWall, Writer: "c"}, time.Second, false},
		"a value without a TTL":       {Entry{Version: startWall, Writer: "a"}, 0, false},
	} {
		s, m := newStore(t)
		s.Merge(m, &Entry{Version: startWall, Writer: "a", TTL: test.ttl})
		s.Merge(m, test.tombstone.Tombstone(0, time.Hour))
		if last := s.events.list[len(s.events.list)-1]; last.Kind != Shown || m.Len() != 0 || last.IsExpiry() != test.want {
			t.Errorf("%s: the event is %+v, and IsExpiry returns %v", name, last, last.IsExpiry())
		}
	}
}
