package netnstest

import (
	"net/http"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/testutil/kvtest"
	"github.com/memberlist/memberlist/internal/testutil/proctest"
)

// TestWritesDuringOutage cuts a host of examples/delegate off for 3 s, twice. Its
// writes must reach all members, also if it stops as soon as it is back. The test
// logs how long that takes; the tests in virtual time limit it.
func TestWritesDuringOutage(t *testing.T) {
	t.Parallel()
	if !insideSite(t, "examples/delegate") {
		return
	}
	d := newDeployment(t, 5)
	d.client.Verify() // ends the writes
	others, last := d.hosts[:4], d.hosts[4]

	last.whileUnplugged(func() {
		put(last, "cut-off")
		put(others[0], "connected")
	})
	awaitKeys(t, d.hosts, "cut-off", "connected")

	last.whileUnplugged(func() { put(last, "last") })
	d.client.Terminate(d.members[last])
	awaitKeys(t, others, "last")
}

// whileUnplugged calls f at the beginning of 3 s in which only the test reaches h.
func (h *Host) whileUnplugged(f func()) {
	h.Drop("input", "")
	h.Drop("output", "")
	f()
	time.Sleep(3 * time.Second)
	h.Shell("nft flush ruleset")
}

func put(h *Host, key string) {
	if status, body := kvtest.Request(http.MethodPut, urlOf(h)+"/kv/"+key); status != http.StatusNoContent {
		h.t.Fatalf("%s rejects a write: %d %s", h.name, status, body)
	}
}

func awaitKeys(t *testing.T, hosts []*Host, keys ...string) {
	begun := time.Now()
	for _, h := range hosts {
		for kvtest.HasKeys(urlOf(h)+"/kv", keys) != nil {
			if time.Since(begun) > 2*proctest.Patience {
				t.Fatalf("%s lacks one of %q", h.name, keys)
			}
			time.Sleep(50 * time.Millisecond)
		}
	}
	t.Logf("all members have %q after %v", keys, time.Since(begun).Round(time.Millisecond))
}
