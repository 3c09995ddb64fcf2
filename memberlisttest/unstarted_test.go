package memberlisttest_test

import (
	"errors"
	"os"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist/internal/testutil/testbed"
	"github.com/memberlist/memberlist/memberlisttest"
)

// A name is a host without a process, both before its first node and after one.
func TestFaultsApplyToNamesWithoutNode(t *testing.T) {
	const timeout, latency = time.Second, 100 * time.Millisecond
	for name, c := range map[string]struct {
		fault func(*memberlisttest.Network)
		err   error
		after time.Duration
	}{
		"none":      {func(*memberlisttest.Network) {}, syscall.ECONNREFUSED, 0},
		"Partition": {func(n *memberlisttest.Network) { n.Partition([]string{"b"}) }, os.ErrDeadlineExceeded, timeout},
		"Cut":       {func(n *memberlisttest.Network) { n.Link("b", "a").Set(memberlisttest.Conditions{Cut: true}) }, os.ErrDeadlineExceeded, timeout},
		"Latency":   {func(n *memberlisttest.Network) { n.SetAll(memberlisttest.Conditions{Latency: latency}) }, syscall.ECONNREFUSED, 2 * latency},
		"Pause":     {func(n *memberlisttest.Network) { n.Pause("b") }, syscall.ECONNREFUSED, 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				network := testbed.Network(t)
				c.fault(network)
				a := network.Transport("a")
				for _, when := range []string{"before", "after"} {
					begun := time.Now()
					if _, err := a.DialTimeout(network.Addr("b"), timeout); !errors.Is(err, c.err) || time.Since(begun) != c.after {
						t.Errorf("%s its node: %v after %v, want %v after %v", when, err, time.Since(begun), c.err, c.after)
					}
					_ = network.Transport("b").Shutdown()
				}
			})
		})
	}
}
