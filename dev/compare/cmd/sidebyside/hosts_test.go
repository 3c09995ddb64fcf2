package main

import (
	"testing"
	"time"

	"github.com/memberlist/memberlist/dev/compare/harness"
	"github.com/memberlist/memberlist/internal/testutil/longtest"
)

// requireNamespaces skips a test that cannot create a LAN.
func requireNamespaces(t *testing.T) {
	longtest.RequireProgram(t, "unshare", "nsenter", "ip")
	network, err := newLAN()
	if err != nil {
		t.Skip(err)
	}
	network.close()
}

func TestPulledCableIsMeasured(t *testing.T) {
	t.Parallel()
	requireNamespaces(t)
	// A refused connection or a closed stream would be known sooner.
	if took, err := pullCable(harness.Ours, quickDetection[harness.Ours], 3); err != nil || took < hostTimeout/2 {
		t.Errorf("all knew after %v, %v", took, err)
	}
}

func TestDeathInAStallIsCounted(t *testing.T) {
	t.Parallel()
	longtest.Require(t)
	requireNamespaces(t)
	if deaths, err := stallProcess(harness.Ours, 3, 15*time.Second); err != nil || deaths == 0 {
		t.Errorf("%d members were declared dead, %v", deaths, err)
	}
}
