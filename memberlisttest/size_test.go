package memberlisttest_test

import (
	"bytes"
	"context"
	"encoding/hex"
	"fmt"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/testutil/testbed"
)

// TestTenTimesTheSize checks that with ten times the input, the allocated memory
// grows by a factor of ten. Past the limit, the error names it.
func TestTenTimesTheSize(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := testbed.Network(t)
		create := func(name string) *memberlist.Memberlist {
			m, err := memberlist.Create(network.Config(name))
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { m.Shutdown() })
			return m
		}
		m, other := create("a"), create("b")
		if _, err := m.Join([]string{network.Addr("b")}); err != nil {
			t.Fatal(err)
		}
		to := other.LocalNode()
		for what, tc := range map[string]struct {
			usual, tooMany int
			use            func(n int) error
			limit          string
		}{
			"keys": {100, 1001, func(n int) error {
				var text strings.Builder
				for i := range n {
					fmt.Fprintln(&text, hex.EncodeToString(fmt.Appendf(nil, "%016d", i)))
				}
				_, err := memberlist.ParseKeyring([]byte(text.String()))
				return err
			}, "the maximum is 1000"},
			"networks": {1000, 0, func(n int) error {
				_, err := memberlist.ParseCIDRs([]string{strings.Repeat("10.0.0.0/8,", n)})
				return err
			}, ""},
			"metadata":      {51, 513, func(n int) error { return m.UpdateMeta(context.Background(), make([]byte, n)) }, "exceed 512"},
			"user messages": {200 << 10, 20<<20 + 1, func(n int) error { return m.SendReliable(to, bytes.Repeat([]byte("x"), n)) }, "the maximum is 20971520"},
			"addresses": {1000, 0, func(n int) error { // none is dialed
				if _, err := m.Join([]string{strings.Repeat("10.0.0.7/8,", n)}); err == nil || len(err.Error()) > 2000 {
					return fmt.Errorf("Join returns %.100v", err)
				}
				return nil
			}, ""},
		} {
			allocated := func(n int) float64 {
				var before, after runtime.MemStats
				synctest.Wait() // the other node may still handle the previous message
				runtime.ReadMemStats(&before)
				if err := tc.use(n); err != nil {
					t.Errorf("%d %s: %v", n, what, err)
				}
				runtime.ReadMemStats(&after)
				return float64(after.TotalAlloc - before.TotalAlloc)
			}
			allocated(tc.usual)                                                            // fills caches
			if one, ten := allocated(tc.usual), allocated(10*tc.usual); ten > 30*one+1e6 { // 100 if it grows with the square
				t.Errorf("%s: %.0f bytes, and %.0f for ten times as many", what, one, ten)
			}
			if tc.tooMany == 0 {
				continue
			}
			begun := time.Now()
			if err := tc.use(tc.tooMany); err == nil || !strings.Contains(err.Error(), tc.limit) || time.Since(begun) > time.Second {
				t.Errorf("%d %s: %v after %v", tc.tooMany, what, err, time.Since(begun))
			}
		}
	})
}
