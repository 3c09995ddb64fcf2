//go:build unix

package cluster

import "testing"

// BenchmarkWatchedTenants compares a Put if each of 10,000 tenants has a watch, and if
// only the writer has.
func BenchmarkWatchedTenants(b *testing.B) {
	put := func(tenants int) func(int) {
		m, key := emptyMap[price](b), tenantKey(0)
		for i := range tenants {
			m.WatchPrefix(b.Context(), tenantKey(10 * i)[:14])
		}
		return func(i int) { _ = m.Put(key, price{i}) }
	}
	reportRatio(b, "×1watch", 10_000, put(10_000), put(1))
}
