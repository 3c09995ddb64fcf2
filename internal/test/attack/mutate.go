package main

import (
	"math/rand/v2"
	"slices"
)

// boundaryBytes are bytes with a special meaning for parsers: the smallest and
// largest lengths and counts, the types of messages, and the first bytes of
// msgpack values.
var boundaryBytes = []byte{0, 1, 2, 3, 4, 6, 7, 8, 9, 10, 12, 13, 0x7f, 0x80, 0x8f, 0x90, 0x9f, 0xa0, 0xbf, 0xc0, 0xc1, 0xcc, 0xce, 0xd3, 0xda, 0xdb, 0xdd, 0xdf, 244, 255}

// mutate returns a copy of input with up to four random changes. A quarter of
// the copies are unchanged. Some changes insert a part of donor, which is
// another input.
func mutate(r *rand.Rand, input, donor []byte) []byte {
	b := slices.Clone(input)
	if r.IntN(4) == 0 {
		return b
	}
	for range 1 + r.IntN(4) {
		b = change(r, b, donor)
	}
	return b[:min(len(b), maxInput)]
}

// change makes one random change to b.
func change(r *rand.Rand, b, donor []byte) []byte {
	if len(b) == 0 {
		return append(b, boundaryBytes[r.IntN(len(boundaryBytes))])
	}
	at := r.IntN(len(b))
	switch r.IntN(8) {
	case 0:
		b[at] ^= 1 << r.IntN(8)
	case 1:
		b[at] = boundaryBytes[r.IntN(len(boundaryBytes))]
	case 2:
		b[at] += byte(r.IntN(7)) - 3
	case 3:
		return b[:at]
	case 4: // repeat a part
		return slices.Insert(b, at, slices.Clone(b[at:min(len(b), at+1+r.IntN(64))])...)
	case 5: // replace the end with the end of donor
		from := r.IntN(len(donor) + 1)
		return append(b[:at], donor[from:]...)
	case 6:
		return slices.Delete(b, at, min(len(b), at+1+r.IntN(8)))
	case 7: // a compound message (type 7) with two copies of b and their lengths
		if len(b) < 1<<14 {
			n := len(b)
			return slices.Concat([]byte{7, 2, byte(n >> 8), byte(n), byte(n >> 8), byte(n)}, b, b)
		}
	}
	return b
}
