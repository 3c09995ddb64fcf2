package wire

import (
	"encoding/binary"
	"hash/crc32"
)

// checksumSize is the size of a checksum header: type byte and CRC-32.
const checksumSize = 1 + 4

var errChecksum = &Error{Layer: LayerChecksum, Reason: "wrong checksum"}

// beginChecksum appends a checksum header. endChecksum fills in the checksum.
func beginChecksum(b []byte) []byte {
	return append(b, byte(TypeChecksum), 0, 0, 0, 0)
}

// endChecksum writes the checksum of all bytes appended since beginChecksum
// into the header at position start.
func endChecksum(b []byte, start int) {
	binary.BigEndian.PutUint32(b[start+1:], crc32.ChecksumIEEE(b[start+checksumSize:]))
}

// stripChecksum verifies and removes the checksum header if b begins with one.
// A truncated header is not removed. The caller then rejects b, because
// TypeChecksum is not a valid type of a message.
func stripChecksum(b []byte) ([]byte, error) {
	if len(b) < checksumSize || Type(b[0]) != TypeChecksum {
		return b, nil
	}
	rest := b[checksumSize:]
	if crc32.ChecksumIEEE(rest) != binary.BigEndian.Uint32(b[1:]) {
		return nil, errChecksum
	}
	return rest, nil
}
