package swim

import (
	"errors"
	"testing"

	"github.com/memberlist/memberlist/internal/core/wire"
)

// The version bytes are the minimum, maximum and current protocol version, and
// then the same for the protocol of the delegates.
func TestCheck(t *testing.T) {
	for _, c := range []struct {
		name string
		vsn  []byte
		want error
	}{
		{"usual versions", []byte{1, 5, 2, 0, 0, 0}, nil},
		{"additional bytes", []byte{1, 5, 2, 0, 0, 0, 9}, nil},
		{"no versions", nil, errShort},
		{"five bytes", make([]byte, 5), errShort},
		{"only zeros", make([]byte, 6), errZero},
		{"a minimum of zero", []byte{0, 5, 2, 0, 0, 0}, errZero},
		{"a maximum of zero", []byte{1, 0, 2, 0, 0, 0}, errZero},
		{"a minimum above the maximum", []byte{5, 4, 4, 0, 0, 0}, errOrder},
		{"a current version above the maximum", []byte{1, 4, 9, 0, 0, 0}, errCurrent},
		{"a minimum that equals our maximum", []byte{5, 5, 5, 0, 0, 0}, nil},
		{"a minimum above our maximum", []byte{200, 201, 200, 0, 0, 0}, errTooNew},
		{"a minimum delegate version above the maximum", []byte{1, 5, 2, 9, 1, 5}, errDelegateOrder},
		{"a current delegate version above the maximum", []byte{1, 5, 2, 1, 2, 3}, errDelegateVersions},
	} {
		if err := checkVersions(c.vsn); !errors.Is(err, c.want) {
			t.Errorf("%s: error %v, want %v", c.name, err, c.want)
		}
	}
}

func TestCompare(t *testing.T) {
	own := wire.Versions{PMin: 1, PMax: 5, PCur: 2, DMin: 2, DMax: 4, DCur: 3}
	for _, c := range []struct {
		name  string
		other wire.Versions
		want  string
	}{
		{"the same versions", own, ""},
		{"an older release", wire.Versions{PMin: 1, PMax: 3, PCur: 2, DMin: 3, DMax: 3, DCur: 3}, ""},
		{"a newer protocol", wire.Versions{PMin: 2, PMax: 6, PCur: 6, DMin: 2, DMax: 4, DCur: 3},
			`node "b" speaks protocol version 6, outside of 2 to 5 that all understand`},
		{"a newer delegate protocol", wire.Versions{PMin: 1, PMax: 5, PCur: 2, DMin: 3, DMax: 5, DCur: 5},
			`node "b" speaks delegate protocol version 5, outside of 3 to 4 that all understand`},
		{"a member that does not understand this node", wire.Versions{PMin: 3, PMax: 5, PCur: 3, DMin: 2, DMax: 4, DCur: 3},
			`versions of node "b": not all members understand the versions spoken`},
	} {
		got := ""
		if err := CompareVersions("b", c.other, own); err != nil {
			got = err.Error()
		}
		if got != c.want {
			t.Errorf("%s: %q, want %q", c.name, got, c.want)
		}
	}
}
