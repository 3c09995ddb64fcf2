package stream

import (
	"net/netip"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/core/swim"
)

// A join knows only an address, and another member may take over an address.
func TestFeaturesHoldUnlessNamesDiffer(t *testing.T) {
	addr, now := netip.MustParseAddrPort("10.0.0.2:7946"), time.Unix(1e9, 0)
	for _, c := range []struct {
		stored, asked string
		want          bool
	}{{"b", "b", true}, {"b", "", true}, {"", "b", true}, {"b", "c", false}} {
		var f features
		f.set(swim.Peer{Name: c.stored, Addr: addr}, OwnFeatures, now)
		if _, known := f.get(swim.Peer{Name: c.asked, Addr: addr}, now); known != c.want {
			t.Errorf("the features of %q are known for %q: %v", c.stored, c.asked, known)
		}
	}
}
