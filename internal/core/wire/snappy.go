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

const (
	// snappyPiece is the number of bytes that are compressed at a time. Shorter
	// pieces would need less memory, but miss more repetitions.
	snappyPiece = 4 << 20
	// snappySample is the size from which usual text, such as JSON, hardly
	// compresses better by being longer.
	snappySample = 256 << 10
)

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
		var done bool
		if dst, done = appendInPieces(dst, part); !done {
			dst = slices.Grow(dst, s2.MaxEncodedLen(len(part)))
			dst = appendElements(dst, encode(dst[len(dst):cap(dst)], part))
		}
	}
	return dst
}

// appendInPieces appends the literals and copies of a long part. It saves memory,
// because the encoder needs room for the worst case, which is its input's size.
// It appends nothing and returns false if pieces would save little memory, or
// make the result longer.
func appendInPieces(dst, part []byte) (_ []byte, done bool) {
	if len(part) < 2*snappyPiece {
		return dst, false
	}
	sample := len(s2.EncodeSnappyBetter(nil, part[:snappySample]))
	if sample > snappySample*2/3 { // the result needs most of that room anyway
		return dst, false
	}
	block := s2.EncodeSnappyBetter(nil, part[:snappyPiece])
	if expected := sample * (snappyPiece / snappySample); len(block) < expected*7/8 {
		return dst, false // values recur at long distances, and each piece would repeat them
	}
	dst = slices.Grow(dst, len(block)+expectedRest(len(block), snappyPiece, len(part)))
	dst = appendElements(dst, block)
	for piece := range slices.Chunk(part[snappyPiece:], snappyPiece) {
		dst = appendElements(dst, s2.EncodeSnappyBetter(block[:cap(block)], piece))
	}
	return dst, true
}

// appendElements appends the literals and copies of a block, without its size.
func appendElements(dst, block []byte) []byte {
	_, sizeLen := binary.Uvarint(block)
	return append(dst, block[sizeLen:]...)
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
