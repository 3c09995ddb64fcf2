// Package hashing has the hash functions on which members must agree. Their
// results are the same in all processes and on all platforms. They decide who
// owns a key, and occur in messages and stored data, so they must never change.
package hashing

// The parameters of the 64-bit FNV-1a hash.
const (
	fnvOffset = 14695981039346656037
	FNVPrime  = 1099511628211
)

// String returns an evenly distributed hash of s.
func String(s string) uint64 { return Mix(FNV(s)) }

// FNV returns the 64-bit FNV-1a hash of s. Unlike package hash/fnv, it does not
// allocate.
func FNV(s string) uint64 { return ContinueFNV(fnvOffset, s) }

// ContinueFNV returns the FNV of the text with the hash h, followed by s.
func ContinueFNV(h uint64, s string) uint64 {
	for i := range len(s) {
		h = (h ^ uint64(s[i])) * FNVPrime
	}
	return h
}

// Mix distributes the bits of a hash evenly. With FNV alone, names that differ
// only in their last letters have similar hashes. Mix is the finalizer of
// MurmurHash3.
func Mix(h uint64) uint64 {
	h = (h ^ h>>33) * 0xff51afd7ed558ccd
	h = (h ^ h>>33) * 0xc4ceb9fe1a85ec53
	return h ^ h>>33
}
