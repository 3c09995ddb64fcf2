package entries

import (
	"hash/crc32"
	"unsafe"

	"github.com/memberlist/memberlist/internal/util/hashing"
)

// FNV32 returns the 32-bit FNV-1a hash of s.
func FNV32(s string) uint32 {
	const offsetBasis, prime = 2166136261, 16777619
	h := uint32(offsetBasis)
	for i := range len(s) {
		h = (h ^ uint32(s[i])) * prime
	}
	return h
}

// KeyHash returns the hash that identifies a key in messages.
func KeyHash(key string) uint64 { return hashing.String(key) }

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// ComputeHash returns the hash by which members detect whether they have the
// same entry. keyHash is the KeyHash of its key.
func (e *Entry) ComputeHash(keyHash uint64) uint64 {
	value := unsafe.Slice(unsafe.StringData(e.Value), len(e.Value)) // a conversion would copy it
	sum := uint64(crc32.Checksum(value, castagnoli))
	return hashing.Mix(keyHash + hashing.Mix(e.Version) + hashing.String(e.Writer) + hashing.Mix(sum) + flag(e.Deleted))
}
