package entries

import (
	"hash/crc32"
	"unsafe"
)

// Mix distributes the bits of a hash evenly. It is the finalizer of
// MurmurHash3.
func Mix(h uint64) uint64 {
	h = (h ^ h>>33) * 0xff51afd7ed558ccd
	h = (h ^ h>>33) * 0xc4ceb9fe1a85ec53
	return h ^ h>>33
}

// FNV64 returns the 64-bit FNV-1a hash of s.
func FNV64(s string) uint64 {
	h := uint64(14695981039346656037)
	for i := range len(s) {
		h = (h ^ uint64(s[i])) * 1099511628211
	}
	return h
}

// FNV32 returns the 32-bit FNV-1a hash of s.
func FNV32(s string) uint32 {
	h := uint32(2166136261)
	for i := range len(s) {
		h = (h ^ uint32(s[i])) * 16777619
	}
	return h
}

// KeyHash returns the hash that identifies a key in messages.
func KeyHash(key string) uint64 { return Mix(FNV64(key)) }

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// ComputeHash returns the hash by which members detect whether they have the
// same entry. keyHash is the Hash of its key.
func (e *Entry) ComputeHash(keyHash uint64) uint64 {
	value := unsafe.Slice(unsafe.StringData(e.Value), len(e.Value)) // a conversion would copy it
	sum := uint64(crc32.Checksum(value, castagnoli))
	return Mix(keyHash + Mix(e.Version) + Mix(FNV64(e.Writer)) + Mix(sum) + flag(e.Deleted))
}
