package memnet

import "testing"

func TestNextAddrIsUnique(t *testing.T) {
	var n Network
	seen := map[string]bool{}
	// NextAddr uses 45,536 ports of each host: 20000 to 65535. Addresses are
	// counted from 0, so number 45,536 is the first one of the second host.
	// The last number belongs to a host in the second subnet.
	for _, count := range []int{0, 1, 45_534, 45_535, 45_536, 45_537, 11_700_000} {
		n.addrs = count
		at := n.NextAddr(20000)
		if !at.Addr().IsLoopback() || !at.Addr().Is4() || at.Port() < 20000 || seen[at.String()] {
			t.Fatalf("address number %d is %v", count, at)
		}
		seen[at.String()] = true
	}
	var other Network
	if at := other.NextAddr(1); at.String() != "127.0.0.1:1" {
		t.Errorf("first address %v, want 127.0.0.1:1", at)
	}
}
