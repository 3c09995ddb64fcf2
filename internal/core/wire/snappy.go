package wire

import (
	"encoding/binary"
	"slices"

	"github.com/klauspost/compress/s2"
)

// maxSnappyRatio is the maximum ratio of decompressed to compressed size in
// snappy's block format: a copy of 64 bytes takes at least 3 bytes.
const maxSnappyRatio = 22

var errSnappyBad = &Error{Layer: LayerCompression, Reason: "invalid snappy data"}

// fastSnappy is the maximum size of a message that is compressed with the
// faster of two encoders. It is the default size of a packet. The other encoder
// takes twice as long, but its results are shorter. For the state of many
// members they are a quarter shorter, about as short as with LZW.
const fastSnappy = 1400

// appendSnappy compresses a message, which may be in several parts, as one
// snappy block and appends the block to dst.
//
// A block is the decompressed size, followed by literals and copies. A copy
// refers to earlier output by its distance, not by its position. So the parts
// can be compressed separately, and their literals and copies can be joined.
func appendSnappy(dst []byte, msg [][]byte) []byte {
	size := totalSize(msg)
	encode := s2.EncodeSnappyBetter
	if size <= fastSnappy {
		encode = s2.EncodeSnappy
	}
	dst = binary.AppendUvarint(dst, uint64(size))
	for _, part := range msg {
		at := len(dst)
		dst = slices.Grow(dst, s2.MaxEncodedLen(len(part)))
		block := encode(dst[at:cap(dst)], part)
		_, sizeLen := binary.Uvarint(block) // each result begins with the size of the part
		dst = append(dst, block[sizeLen:]...)
	}
	return dst
}

// decodeSnappy decompresses a snappy block and appends the result to dst.
// Before it allocates memory, it checks the size that the block declares. The
// size must be at most limit bytes, and possible for a block of this length.
// The budget must also allow the memory: see extend.
func decodeSnappy(dst, src []byte, limit int, budget func(int) error) ([]byte, error) {
	size, err := s2.DecodedLen(src)
	switch {
	case err != nil:
		return dst, errSnappyBad
	case size > maxSnappyRatio*len(src):
		return dst, errSnappyBad
	case size > limit:
		return dst, errInflateTooMuch
	}
	start := len(dst)
	if cap(dst)-start < size {
		if dst, err = extend(dst, size, budget); err != nil {
			return dst, err
		}
	}
	end := start + size
	if _, err := s2.Decode(dst[start:end:end], src); err != nil {
		return dst, errSnappyBad
	}
	return dst[:end], nil
}
