package format

import (
	"testing"

	"github.com/memberlist/memberlist/internal/cluster/entries"
)

func TestVisitorSeemsClosingOnlyToEarlierReleases(t *testing.T) {
	const flagsAt = 8 // after the process
	for _, closing := range []bool{false, true} {
		encoded := (&Announcement{Process: 1, Visitor: true, Closing: closing}).Encode()
		if encoded[flagsAt]&flagClosing == 0 {
			t.Errorf("closing %v: 0.16.3 would take the visitor for a replica", closing)
		}
		if a, _ := DecodeAnnouncement(&entries.Entry{Value: encoded}); a.Closing != closing || a.Visitor == closing {
			t.Errorf("closing %v: decoded as %+v", closing, a)
		}
	}
}
