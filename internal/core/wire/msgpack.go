package wire

import (
	"encoding/binary"
	"math"
	"unsafe"
)

// A msgpack value begins with a format byte. Strings and byte slices have the
// same formats, called raw, as in the old msgpack specification. A format byte
// below fixMap is an integer from 0 to 127.
const (
	fixMap   = 0x80 // plus the number of fields, up to 15
	fixArray = 0x90 // plus the number of elements, up to 15
	fixRaw   = 0xa0 // plus the length, up to 31
	fmtNil   = 0xc0
	fmtFalse = 0xc2
	fmtTrue  = 0xc3
	fmtU8    = 0xcc
	fmtU16   = 0xcd
	fmtU32   = 0xce
	fmtU64   = 0xcf
	fmtI8    = 0xd0
	fmtI16   = 0xd1
	fmtI32   = 0xd2
	fmtI64   = 0xd3
	fmtRaw16 = 0xda
	fmtRaw32 = 0xdb

	// The low bits of the format byte hold the count or the length, so these
	// limits are also their masks.
	fixCountMax = 15
	fixRawMax   = 31
)

// Encoded field names, each with its length prefix. In a message, the fields
// that hashicorp/memberlist knows are sorted by these names.
const (
	keyAcksMessages = "\xa1A"
	keyAddr         = "\xa4Addr"
	keyAlgo         = "\xa4Algo"
	keyBuf          = "\xa3Buf"
	keyBundles      = "\xa1B"
	keyCoordinate   = "\xa1C"
	keyCrashed      = "\xa1K"
	keyEnded        = "\xa1E"
	keyError        = "\xa5Error"
	keyFeatures     = "\xa1F"
	keyFounded      = "\xa1G"
	keyFrom         = "\xa4From"
	keyID           = "\xa2ID"
	keyIncarnation  = "\xabIncarnation"
	keyJoin         = "\xa4Join"
	keyMeta         = "\xa4Meta"
	keyNack         = "\xa4Nack"
	keyName         = "\xa4Name"
	keyNode         = "\xa4Node"
	keyNodes        = "\xa5Nodes"
	keyPayload      = "\xa7Payload"
	keyPort         = "\xa4Port"
	keySeqNo        = "\xa5SeqNo"
	keySilent       = "\xa1S"
	keySourceAddr   = "\xaaSourceAddr"
	keySourceNode   = "\xaaSourceNode"
	keySourcePort   = "\xaaSourcePort"
	keyState        = "\xa5State"
	keyTarget       = "\xa6Target"
	keyUserMsgLen   = "\xaaUserMsgLen"
	keyUserStateLen = "\xacUserStateLen"
	keyVia          = "\xa1V"
	keyVsn          = "\xa3Vsn"
	keyWatch        = "\xa1W"
	keyZone         = "\xa1Z"
)

// appendUint appends an unsigned integer in its shortest format.
func appendUint(b []byte, v uint32) []byte {
	switch {
	case v <= math.MaxInt8: // the number is its own format byte
		return append(b, byte(v))
	case v <= math.MaxUint8:
		return append(b, fmtU8, byte(v))
	case v <= math.MaxUint16:
		return append(b, fmtU16, byte(v>>8), byte(v))
	default:
		return append(b, fmtU32, byte(v>>24), byte(v>>16), byte(v>>8), byte(v))
	}
}

// appendUint64 is appendUint for a uint64.
func appendUint64(b []byte, v uint64) []byte {
	if v <= math.MaxUint32 {
		return appendUint(b, uint32(v))
	}
	return binary.BigEndian.AppendUint64(append(b, fmtU64), v)
}

// appendInt appends a signed integer in the shortest signed format, even if v
// is positive and an unsigned format would be shorter. hashicorp/memberlist
// does the same.
func appendInt(b []byte, v int) []byte {
	switch {
	case v >= -32 && v <= math.MaxInt8: // the number is its own format byte
		return append(b, byte(v))
	case v >= math.MinInt8 && v < 0:
		return append(b, fmtI8, byte(v))
	case v >= math.MinInt16 && v <= math.MaxInt16:
		return append(b, fmtI16, byte(v>>8), byte(v))
	case v >= math.MinInt32 && v <= math.MaxInt32:
		return binary.BigEndian.AppendUint32(append(b, fmtI32), uint32(v))
	default:
		return binary.BigEndian.AppendUint64(append(b, fmtI64), uint64(v))
	}
}

// appendBool appends a boolean.
func appendBool(b []byte, v bool) []byte {
	if v {
		return append(b, fmtTrue)
	}
	return append(b, fmtFalse)
}

// appendText appends a string, which must be shorter than 4 GiB.
func appendText(b []byte, s string) []byte {
	return append(appendRawLen(b, len(s)), s...)
}

// appendBytes appends a byte slice. Nil and empty slices have different
// encodings.
func appendBytes(b, s []byte) []byte {
	if s == nil {
		return append(b, fmtNil)
	}
	return append(appendRawLen(b, len(s)), s...)
}

// appendRawLen appends the header of a string or byte slice of n bytes.
func appendRawLen(b []byte, n int) []byte {
	switch {
	case n <= fixRawMax:
		return append(b, fixRaw|byte(n))
	case n <= math.MaxUint16:
		return append(b, fmtRaw16, byte(n>>8), byte(n))
	default:
		return binary.BigEndian.AppendUint32(append(b, fmtRaw32), uint32(n))
	}
}

// reader is the unread part of an encoded message. It decodes only the
// canonical form, which Append produces: a map with at most 15 fields, sorted
// by name. All other messages are passed to decodeGeneric, which is slower and
// returns detailed errors.
//
// Each method reads the next field name or value and returns a reader of the
// rest. If something else comes next, the returned reader is nil. The methods
// of a nil reader return nil again, so the caller checks only the last reader.
//
// A reader is a slice, not a struct, so that the compiler keeps it in
// registers. This makes decoding fast.
type reader []byte

// readMap reads the header of a map with n fields.
func readMap(b []byte, n byte) reader {
	if len(b) == 0 || b[0] != fixMap|n {
		return nil
	}
	return b[1:]
}

// readMapLen reads the header of a map and returns the number of fields.
func readMapLen(b []byte) (r reader, fields int) {
	if len(b) == 0 || b[0]&^fixCountMax != fixMap {
		return nil, 0
	}
	return b[1:], int(b[0] & fixCountMax)
}

// key reads the field name k. It is short enough to be inlined. The compiler
// then compares a constant k one machine word at a time, which is fast.
func (r reader) key(k string) reader {
	if len(r) < len(k) || string(r[:len(k)]) != k {
		return nil
	}
	return r[len(k):]
}

// uint32 reads an unsigned integer.
func (r reader) uint32() (uint32, reader) {
	if len(r) == 0 {
		return 0, nil
	}
	switch c := r[0]; {
	case c < fixMap: // the number is its own format byte
		return uint32(c), r[1:]
	case c == fmtU8 && len(r) >= 2:
		return uint32(r[1]), r[2:]
	case c == fmtU16 && len(r) >= 3:
		return uint32(binary.BigEndian.Uint16(r[1:])), r[3:]
	case c == fmtU32 && len(r) >= 5:
		return binary.BigEndian.Uint32(r[1:]), r[5:]
	}
	return 0, nil
}

// uint64 reads an unsigned integer of up to 64 bits.
func (r reader) uint64() (uint64, reader) {
	if len(r) >= 9 && r[0] == fmtU64 {
		return binary.BigEndian.Uint64(r[1:]), r[9:]
	}
	v, r := r.uint32()
	return uint64(v), r
}

// uint16 reads an unsigned integer of at most 16 bits.
func (r reader) uint16() (uint16, reader) {
	v, r := r.uint32()
	if v>>16 != 0 {
		return 0, nil
	}
	return uint16(v), r
}

// uint8 reads an unsigned integer of at most 8 bits.
func (r reader) uint8() (uint8, reader) {
	v, r := r.uint32()
	if v>>8 != 0 {
		return 0, nil
	}
	return uint8(v), r
}

// int reads an integer in a signed or unsigned format. hashicorp/memberlist up
// to v0.5.0 sends fields of type int in unsigned formats. fmtI8 and fmtI64 are
// left to decodeGeneric, because the usual values do not need them.
func (r reader) int() (int, reader) {
	switch {
	case len(r) >= 3 && r[0] == fmtI16:
		return int(int16(binary.BigEndian.Uint16(r[1:]))), r[3:]
	case len(r) >= 5 && r[0] == fmtI32:
		return int(int32(binary.BigEndian.Uint32(r[1:]))), r[5:]
	}
	v, r := r.uint32()
	if int(v) < 0 { // overflows a 32-bit int
		return 0, nil
	}
	return int(v), r
}

// bool reads a boolean.
func (r reader) bool() (bool, reader) {
	if len(r) == 0 || r[0] != fmtTrue && r[0] != fmtFalse {
		return false, nil
	}
	return r[0] == fmtTrue, r[1:]
}

// appendFlag appends a field that is sent only if it is true.
func appendFlag(b []byte, key string, set bool) []byte {
	if !set {
		return b
	}
	return appendBool(append(b, key...), true)
}

// flag reads a field that appendFlag may have appended. The map has the given
// number of fields before the call, and remaining after it.
func (r reader) flag(key string, fields int) (set bool, remaining int, rest reader) {
	next := r.key(key)
	if next == nil || fields < 1 {
		return false, fields, r
	}
	set, rest = next.bool()
	return set, fields - 1, rest
}

// text reads a string. The result aliases the message. Nil becomes an empty
// string.
func (r reader) text() (string, reader) {
	b, r := r.bytes()
	return unsafeString(b), r
}

// bytes reads a byte slice. The result aliases the message. An empty slice does
// not become nil. The capacity is limited, so that appending to the result does
// not overwrite the next field.
func (r reader) bytes() ([]byte, reader) {
	if len(r) == 0 {
		return nil, nil
	}
	var n uint
	switch c := r[0]; {
	case c&^fixRawMax == fixRaw:
		n, r = uint(c&fixRawMax), r[1:]
	case c == fmtNil:
		return nil, r[1:]
	case c == fmtRaw16 && len(r) >= 3:
		n, r = uint(binary.BigEndian.Uint16(r[1:])), r[3:]
	case c == fmtRaw32 && len(r) >= 5:
		n, r = uint(binary.BigEndian.Uint32(r[1:])), r[5:]
	default:
		return nil, nil
	}
	if n > uint(len(r)) {
		return nil, nil
	}
	return r[:n:n], r[n:]
}

// unsafeString returns b as a string without copying. The strings of a decoded
// message are therefore valid only until the packet or buffer is reused. Use
// strings.Clone to keep them longer.
func unsafeString(b []byte) string {
	return unsafe.String(unsafe.SliceData(b), len(b))
}
