package join

import (
	"context"
	"net/netip"
	"slices"
	"testing"
	"time"
)

func TestMissingSeeds(t *testing.T) {
	for name, c := range map[string]struct {
		source   func(context.Context) ([]string, error)
		forwards bool
		missing  []string
		total    int
	}{
		"none":                   {staticSource(), false, nil, 0},
		"this node and a member": {staticSource(self.String(), "some"), false, nil, 2},
		"one address twice":      {staticSource(seedAt.String(), "some"), false, nil, 1},
		"a forwarder":            {staticSource("some"), true, nil, 1},
		"silent or unknown":      {staticSource("some", "10.0.0.8", "other"), false, []string{"10.0.0.8:9", "other"}, 3},
		"invalid":                {staticSource("some", "some:port"), false, nil, 1},
		"a failing source":       {failingSource, false, []string{unknownSeeds}, 1},
	} {
		t.Run(name, func(t *testing.T) {
			withJoiner(t, func(j *Joiner, n *fakeNode) {
				n.set(func() { n.forwards = c.forwards })
				ctx, cancel := context.WithCancel(context.Background())
				defer cancel()
				j.Poll(ctx, c.source)
				time.Sleep(time.Minute)
				if missing, total := j.MissingSeeds(); !slices.Equal(missing, c.missing) || total != c.total {
					t.Errorf("%q of %d are missing, want %q of %d", missing, total, c.missing, c.total)
				}
			})
		})
	}
}

func TestHostWithBothFamiliesIsOneSeed(t *testing.T) {
	ipv6 := netip.MustParseAddrPort("[fd00::7]:9")
	if got := inOneFamily([]netip.AddrPort{ipv6, seedAt}, self.Addr()); !slices.Equal(got, []netip.AddrPort{seedAt}) {
		t.Errorf("the seeds are %v", got)
	}
	if got := inOneFamily([]netip.AddrPort{ipv6}, self.Addr()); len(got) != 1 {
		t.Errorf("a host with only the other family has the seeds %v", got)
	}
}
