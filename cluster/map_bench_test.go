//go:build unix

package cluster

// These benchmarks report CPU time, which other load on the machine hardly changes.

import (
	"fmt"
	"math"
	"math/rand/v2"
	"runtime"
	"testing"
)

// tenantKey returns a key of 16 bytes. Each tenant has ten.
func tenantKey(i int) string { return fmt.Sprintf("t%012d/k%d", i/10, i%10) }

// tenantKeys returns keys in random order.
func tenantKeys(n int) (keys []string) {
	for _, i := range rand.New(rand.NewPCG(1, 1)).Perm(n) {
		keys = append(keys, tenantKey(i))
	}
	return keys
}

// emptyMap returns a map on a new node with room for millions of keys.
func emptyMap[T any](b *testing.B) *Map[T] {
	return OpenMap[T](startOnLoopback(b, "a", Options{MaxBytes: 1 << 29}), "tenants")
}

func putAll[T any](b *testing.B, m *Map[T], keys []string, v T) *Map[T] {
	for _, key := range keys {
		if err := m.Put(key, v); err != nil {
			b.Fatal(err)
		}
	}
	return m
}

// reportCPU reports the CPU time of f, including the garbage collector's.
func reportCPU(b *testing.B, f func(i int)) {
	runtime.GC()
	begun := cpuTime()
	for i := 0; b.Loop(); i++ {
		f(i)
	}
	b.ReportMetric(float64(cpuTime()-begun)/float64(b.N), "ns/op")
}

func BenchmarkMap(b *testing.B) {
	for _, size := range []int{1000, 100_000} {
		keys := tenantKeys(size)
		run := func(name string, f func(m *Map[price], key string)) {
			b.Run(fmt.Sprint(name, "/", size), func(b *testing.B) {
				m := putAll(b, emptyMap[price](b), keys, price{1})
				for _, key := range keys {
					m.Get(key)
				}
				reportCPU(b, func(i int) { f(m, keys[i%size]) })
			})
		}
		run("Get", func(m *Map[price], key string) { m.Get(key) })
		run("Overwrite", func(m *Map[price], key string) { _ = m.Put(key, price{2}) })
		run("Update", func(m *Map[price], key string) {
			_ = m.Update(key, func(p price, _ bool) (price, error) { return price{p.Cents + 1}, nil })
		})
		run("All", func(m *Map[price], _ string) { m.All()(func(string, price) bool { return true }) })
	}
}

// BenchmarkNewKey fills a map, and reports the cost of each key. The memory is without
// key and value.
func BenchmarkNewKey(b *testing.B) {
	const size, value = 100_000, "sixteen bytes..."
	for _, order := range []string{"random", "sorted"} {
		b.Run(order, func(b *testing.B) {
			keys := tenantKeys(size)
			for i := 0; i < size && order == "sorted"; i++ {
				keys[i] = tenantKey(i)
			}
			var took, heap, counted float64
			for b.Loop() {
				m := emptyMap[string](b)
				empty, begun := heapSize(), cpuTime()
				putAll(b, m, keys, value) // all entries share the value's memory
				took += float64(cpuTime() - begun)
				heap = float64(heapSize()-empty)/size - float64(len(keys[0]))
				_ = m.node.Close()
				counted = math.Floor(float64(m.node.store.Size())/size) - float64(len(keys[0])+len(value))
			}
			b.ReportMetric(took/float64(b.N*size), "ns/op")
			b.ReportMetric(heap, "heap-B/key")
			b.ReportMetric(counted, "counted-B/key")
		})
	}
}

// BenchmarkPrefix reads ten keys of 1,000,000, and ten of 10,000. Reading another tenant
// each time also measures the misses of the CPU's cache.
func BenchmarkPrefix(b *testing.B) {
	large, small := putAll(b, emptyMap[price](b), tenantKeys(1_000_000), price{1}), putAll(b, emptyMap[price](b), tenantKeys(10_000), price{1})
	read := func(m *Map[price], tenants int) func(int) {
		keys, next := tenantKeys(m.Len()), 0
		return func(int) {
			next = (next + 1) % tenants
			found := 0
			for range m.Prefix(keys[next][:14]) {
				found++
			}
			if found != 10 {
				b.Fatalf("the tenant has %d keys", found)
			}
		}
	}
	b.Run("one tenant", func(b *testing.B) { reportRatio(b, "×10000keys", 1000, read(large, 1), read(small, 1)) })
	b.Run("all tenants", func(b *testing.B) { reportRatio(b, "×10000keys", 1000, read(large, 1_000_000), read(small, 10_000)) })
}
