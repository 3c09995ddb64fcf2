package repair

import (
	"testing"
	"time"
)

func TestSlowHashesExtendTheWaitUnlessTheirSenderHasLeft(t *testing.T) {
	for left, wantLonger := range map[string]bool{"sender": false, "other": true} {
		var local Copy
		local.pull.expect(0, "sender", true)
		local.StopWaitingFor(left)
		if got := local.pull.receiveHashes(5*time.Second, "sender"); (got > pullTimeout) != wantLonger {
			t.Errorf("after %q has left, the entries may take %v", left, got)
		}
	}
}
