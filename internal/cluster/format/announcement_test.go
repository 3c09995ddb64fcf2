package format

import (
	"testing"

	"github.com/memberlist/memberlist/internal/cluster/entries"
)

func TestRolesOfAnnouncement(t *testing.T) {
	const flagsAt = 8 // after the process
	for _, test := range []struct {
		sent, received Announcement
		flags          byte
	}{
		{Announcement{}, Announcement{}, 0x00},
		{Announcement{Closing: true}, Announcement{Closing: true}, 0x01},
		{Announcement{Visitor: true}, Announcement{Visitor: true}, 0x80},
		{Announcement{Visitor: true, Closing: true}, Announcement{Closing: true}, 0x01},
	} {
		test.sent.Process, test.received.Process = 1, 1
		encoded := test.sent.Encode()
		if encoded[flagsAt] != test.flags {
			t.Errorf("%+v has the flags %#x, want %#x", test.sent, encoded[flagsAt], test.flags)
		}
		if a, _ := DecodeAnnouncement(&entries.Entry{Value: encoded}); a != test.received {
			t.Errorf("%+v is decoded as %+v", test.sent, a)
		}
	}
}
