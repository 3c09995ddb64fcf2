package statesync

import (
	"net/netip"
	"testing"

	"github.com/memberlist/memberlist/internal/core/swim"
)

func TestOtherClustersAreBounded(t *testing.T) {
	var l otherClusters
	for port := range uint16(maxOtherClusters + 1) {
		peer := swim.Peer{Addr: netip.AddrPortFrom(netip.IPv6Loopback(), port)}
		if isLogged := l.add(peer); isLogged != (port < maxOtherClusters) {
			t.Fatalf("address %d is logged: %v", port, isLogged)
		}
	}
}
