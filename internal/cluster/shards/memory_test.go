package shards

import (
	"strings"
	"testing"
)

func TestTestimoniesSuffice(t *testing.T) {
	// A voter is heard as intact (i), blank (b) or behind (h), or is missing (-) or removed (x).
	for voters, want := range map[string]bool{
		"": true, "b": true, "i-": false, "ib": true,
		"ii-": true, "i--": false, "ib-": false, "ih-": false, "ihh": true, "ihx": true, "ixx": false,
		"bb-": true, "bh-": false, "hh-": false,
		"iih-": true, "ihh-": false,
		"iii--": true, "iihh-": false, "iih-x": false, "iihxx": true, "bbb--": true,
	} {
		var all Testimonies
		for _, c := range voters {
			all = append(all, Testimony{IsHeard: c != '-' && c != 'x', IsRemoved: c == 'x', Memory: Memory(max(0, strings.IndexRune("ibh", c)))})
		}
		if got := all.Suffice(); got != want {
			t.Errorf("%q: got %v, want %v", voters, got, want)
		}
	}
}
