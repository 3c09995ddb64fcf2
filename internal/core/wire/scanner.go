package wire

import (
	"encoding/binary"
	"errors"
	"math"
)

// maxDepth is the maximum nesting depth of maps and arrays, including the map
// of the message itself. go-msgpack has the same limit.
const maxDepth = 1023

var (
	errDepth     = errors.New("nested too deep")
	errReserved  = errors.New("reserved format byte")
	errTimestamp = errors.New("timestamp with an invalid length")
)

// valueSize returns the encoded size of the msgpack value at the start of b
// without decoding it. It allocates nothing, and its running time depends on
// len(b), not on the lengths declared in b. If b ends inside the value, the
// error wraps ErrShort.
func valueSize(b []byte) (int, error) {
	var s scanner
	var stack [maxDepth + 1]uint64
	stack[0] = 1 // one value remains to be read at the outermost level
	_, err := s.walk(b, stack[:1])
	return s.at, err
}

// scanner finds the end of one value. If the data ends inside the value, walk
// can be called again with more data. It then continues where it has stopped,
// not at the start.
type scanner struct {
	at    int // position of the next byte to scan
	steps int // number of format bytes scanned, for tests
}

// walk scans the value that starts at b[0], from position s.at on.
//
// pending contains a counter for each map or array around s.at: the number of
// values that are left in it. The first counter is for the value itself, so the
// first call must pass {1}. walk returns the counters for the next call. They
// are not a field of scanner, because they would then be allocated on the heap.
//
// If b ends inside the value, the error wraps ErrShort. Error.Need is the
// minimum number of missing bytes: those of the current value, and one byte for
// each value after it.
func (s *scanner) walk(b []byte, pending []uint64) ([]uint64, error) {
	for len(pending) > 0 {
		top := len(pending) - 1
		if pending[top] == 0 {
			pending = pending[:top]
			continue
		}
		s.steps++
		children, missing, err := s.value(b[s.at:], top)
		if err != nil {
			return pending, &Error{Layer: LayerMessage, Reason: "malformed", Err: err}
		}
		if missing > 0 {
			for _, n := range pending {
				missing += n
			}
			missing-- // pending also counts the current value
			return pending, &Error{Layer: LayerMessage, Reason: "truncated", Err: ErrShort, Need: clampInt(missing)}
		}
		pending[top]--
		if children > 0 {
			pending = append(pending, children)
		}
	}
	return pending, nil
}

// format describes the data after a format byte: a number of units, such as
// bytes or elements of an array.
type format struct {
	unit  unit
	width uint8 // size of the length field, which contains the number of units
	n     uint8 // number of units if width is 0: there is no length field
}

// unit is the kind of data that a format counts.
type unit uint8

const (
	unitByte      unit = iota
	unitExtension      // a byte of an extension; a tag precedes the bytes
	unitElement        // an element of an array
	unitPair           // a key and a value of a map
	unitReserved       // none: the format byte is reserved
)

// formats describes the format bytes from 0xc0 (nil) to 0xdf. Higher format
// bytes are small negative integers.
var formats = [...]format{
	0xc0 - fmtNil: {}, 0xc1 - fmtNil: {unit: unitReserved}, 0xc2 - fmtNil: {}, 0xc3 - fmtNil: {}, // nil, bool
	0xc4 - fmtNil: {width: 1}, 0xc5 - fmtNil: {width: 2}, 0xc6 - fmtNil: {width: 4}, // bin
	0xc7 - fmtNil: {unitExtension, 1, 0}, 0xc8 - fmtNil: {unitExtension, 2, 0}, 0xc9 - fmtNil: {unitExtension, 4, 0},
	0xca - fmtNil: {n: 4}, 0xcb - fmtNil: {n: 8}, // floats
	0xcc - fmtNil: {n: 1}, 0xcd - fmtNil: {n: 2}, 0xce - fmtNil: {n: 4}, 0xcf - fmtNil: {n: 8}, // unsigned
	0xd0 - fmtNil: {n: 1}, 0xd1 - fmtNil: {n: 2}, 0xd2 - fmtNil: {n: 4}, 0xd3 - fmtNil: {n: 8}, // signed
	0xd4 - fmtNil: {unitExtension, 0, 1}, 0xd5 - fmtNil: {unitExtension, 0, 2}, 0xd6 - fmtNil: {unitExtension, 0, 4},
	0xd7 - fmtNil: {unitExtension, 0, 8}, 0xd8 - fmtNil: {unitExtension, 0, 16},
	0xd9 - fmtNil: {width: 1}, 0xda - fmtNil: {width: 2}, 0xdb - fmtNil: {width: 4}, // strings
	0xdc - fmtNil: {unitElement, 2, 0}, 0xdd - fmtNil: {unitElement, 4, 0}, // arrays
	0xde - fmtNil: {unitPair, 2, 0}, 0xdf - fmtNil: {unitPair, 4, 0}, // maps
}

// formatOf returns the description of format byte c.
func formatOf(c byte) format {
	switch {
	case c < fixMap || c >= fmtNil+byte(len(formats)): // a small integer
		return format{}
	case c < fixArray: // a map
		return format{unit: unitPair, n: c & fixCountMax}
	case c < fixRaw: // an array
		return format{unit: unitElement, n: c & fixCountMax}
	case c < fmtNil: // a string or byte slice
		return format{unit: unitByte, n: c & fixRawMax}
	default:
		return formats[c-fmtNil]
	}
}

// value scans the value at the start of b, which is nested depth levels deep.
// For a map or array it scans only the header and returns the number of values
// inside (children). If bytes are missing, it returns their number and does not
// advance.
func (s *scanner) value(b []byte, depth int) (children, missing uint64, err error) {
	have := uint64(len(b))
	if have == 0 {
		return 0, 1, nil
	}
	f := formatOf(b[0])
	n, head := uint64(f.n), 1+uint64(f.width)
	if head > have {
		return 0, head - have, nil
	}
	if f.width > 0 {
		n = number(b[1:head])
	}
	switch f.unit {
	case unitReserved:
		return 0, 0, errReserved
	case unitElement, unitPair:
		if depth == maxDepth {
			return 0, 0, errDepth
		}
		children, n = n, 0
		if f.unit == unitPair {
			children *= 2
		}
	case unitExtension:
		// The tag follows the length. A timestamp has one of three lengths.
		const timestampTag = 0xff // -1 in the specification of msgpack
		if have > head && b[head] == timestampTag && n != 4 && n != 8 && n != 12 {
			return 0, 0, errTimestamp
		}
		n++ // the length does not include the tag
	}
	if head+n > have {
		return 0, head + n - have, nil
	}
	s.at += int(head + n)
	return children, 0, nil
}

// number reads a big-endian integer of 1, 2 or 4 bytes.
func number(b []byte) uint64 {
	switch len(b) {
	case 1:
		return uint64(b[0])
	case 2:
		return uint64(binary.BigEndian.Uint16(b))
	default:
		return uint64(binary.BigEndian.Uint32(b))
	}
}

// clampInt returns n, or math.MaxInt if n does not fit in an int.
func clampInt(n uint64) int {
	return int(min(n, math.MaxInt))
}
