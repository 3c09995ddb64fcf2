//go:build unix

package cluster

import (
	"cmp"
	"fmt"
	"testing"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/kv"
	"github.com/memberlist/memberlist/internal/cluster/replica"
)

// BenchmarkKVKeys lists ten keys of 1,000,000, and ten of 10,000. The other keys have
// other prefixes, or they lie between the ten, and were deleted or have expired.
func BenchmarkKVKeys(b *testing.B) {
	for _, others := range []string{"other prefixes", "deleted", "expired"} {
		b.Run(others, func(b *testing.B) {
			large, small := listerOfTen(b, 1_000_000, others), listerOfTen(b, 10_000, others)
			reportRatio(b, "×10000keys", 1000, large, small)
		})
	}
}

// listerOfTen fills a KV, and returns a function that lists ten keys. If there are many
// prefixes, it takes another one each time.
func listerOfTen(b *testing.B, size int, others string) func(int) {
	s := openOnLoopback(b)
	var prefixes []string
	for _, key := range tenantKeys(size) {
		var tenant, i int
		_, _ = fmt.Sscanf(key, "t%d/k%d", &tenant, &i) // tenantKey has written it
		switch {
		case others == "other prefixes":
			storeDirectly(b, s, key, 0, false)
			prefixes = append(prefixes, key[:14])
		case i == 0 && tenant%(size/100) == 0:
			storeDirectly(b, s, key, 0, false)
			prefixes = []string{"t"}
		case others == "deleted":
			storeDirectly(b, s, key, 0, true)
		default:
			storeDirectly(b, s, key, time.Millisecond, false)
		}
	}
	time.Sleep(time.Millisecond)
	next := 0
	return func(int) {
		next = (next + 1) % len(prefixes)
		found := 0
		for _, err := range s.Keys(b.Context(), prefixes[next], "") {
			if found++; err != nil {
				b.Fatal(err)
			}
		}
		if found != 10 {
			b.Fatalf("the prefix has %d keys", found)
		}
	}
}

// openOnLoopback returns the KV of a single process, when it serves calls.
func openOnLoopback(b *testing.B) *KV[string] {
	n := newOnLoopback(b, "a", Options{MaxBytes: 1 << 30})
	s := OpenKV[string](n, "tenants", KVOptions{})
	if err := cmp.Or(n.Start(b.Context()), s.Delete(b.Context(), "")); err != nil {
		b.Fatal(err)
	}
	return s
}

// storeDirectly is like Put and perhaps Delete, but saves the time of their requests.
func storeDirectly(b *testing.B, s *KV[string], key string, ttl time.Duration, deletes bool) {
	var err error
	s.store.node.updateStore(func(m *replica.Member, t replica.Time) {
		if err = m.Put(t, s.store.data.space, key, kv.State{Revision: 1}.Stored(), ttl); err == nil && deletes {
			err = m.Delete(t, s.store.data.space, key)
		}
	})
	if err != nil {
		b.Fatal(err)
	}
}
