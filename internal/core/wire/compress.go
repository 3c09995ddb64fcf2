package wire

import (
	"bytes"
	"compress/lzw"
	"encoding/binary"
	"errors"
	"io"
	"math"
	"math/bits"
	"slices"
)

// Algorithm is the compression algorithm of a Compressed message.
type Algorithm uint8

// The compression algorithms. hashicorp/memberlist v0.7.0 supports only LZW.
const (
	LZW    Algorithm = 0
	Snappy Algorithm = 1 // block format
)

// Compression says how a node that compresses encodes one message.
type Compression uint8

// The values of Compression.
const (
	AsConfigured Compression = iota
	WithSnappy               // the receiver has FeatureSnappy
	Uncompressed             // CPU time matters more than bytes
)

// CompressionFor returns the Compression for a receiver with these features.
func CompressionFor(f Features) Compression {
	if f&FeatureSnappy != 0 {
		return WithSnappy
	}
	return AsConfigured
}

const (
	// litWidth is the number of bits of an LZW literal.
	litWidth = 8

	// compressedOverhead is the encoded size of a Compressed message without
	// the value of Buf: type byte, map header, the name and value of Algo,
	// and the name of Buf.
	compressedOverhead = 1 + 1 + len(keyAlgo) + 1 + len(keyBuf)
	// minCompress is the minimum size of messages that are compressed.
	// Compression adds a header of at least 13 bytes, so it rarely makes
	// short messages shorter.
	minCompress = 96
	// maxSkip is the maximum number of messages that are skipped after a
	// message that compression did not make shorter: see Compressor. So little
	// time is wasted on random data, and compression resumes soon if the data
	// change.
	maxSkip = 32
	// trialSize is the number of bytes of a long message that are compressed
	// first. If they do not become shorter, the message is sent uncompressed.
	// That fills the code table of LZW, and is little against megabytes.
	trialSize = 16 << 10
	// maxRetained is the maximum size of a buffer that is kept for reuse.
	// Longer messages are rare, and must not hold their memory for ever.
	maxRetained = 1 << 20
)

var (
	errAlgo           = &Error{Layer: LayerCompression, Reason: "unknown algorithm"}
	errInflateBad     = &Error{Layer: LayerCompression, Reason: "invalid LZW data"}
	errInflateCut     = &Error{Layer: LayerCompression, Reason: "truncated LZW data", Err: io.ErrUnexpectedEOF}
	errInflateTooMuch = &Error{Layer: LayerCompression, Reason: "decompressed size over the limit"}
	errInflateNothing = &Error{Layer: LayerCompression, Reason: "empty after decompression"}
)

// errNoGain stops the LZW writer when its output is too long to make the
// message shorter.
var errNoGain = errors.New("no gain")

// Compressor compresses messages if that makes them shorter. To save CPU time,
// it skips some messages after one that did not become shorter: the next ones
// of the same type and similar size. It keeps about 70 KiB of memory between
// calls. The zero value is ready to use and compresses with LZW. A Compressor
// is not safe for concurrent use.
type Compressor struct {
	// Algorithm is the algorithm of compressed messages.
	Algorithm Algorithm

	lzw *lzw.Writer
	out boundedBuffer
	// latest is the message that out holds, and result its compressed form. The
	// packets of a broadcast are equal for all receivers, so they are compressed
	// only once. It is empty after a failure or a long message.
	latest []byte
	result Compressed
	// backoffs is indexed by the type of a message, modulo typeBuckets, and
	// by bits.Len of its size.
	backoffs [typeBuckets][bits.UintSize + 1]backoff
}

// typeBuckets separates the message types, so that user messages that cannot be
// compressed do not prevent the compression of other types. Each of the types
// from TypePing to TypeError gets its own.
const typeBuckets = 16

// maxRemembered is the longest Compressor.latest. It holds a jumbo frame.
const maxRemembered = 9000

// backoff determines how many messages of one type and similar size are
// skipped.
type backoff struct {
	length    uint8 // messages to skip after the latest failure: 1, 3, 7, and so on up to maxSkip
	remaining uint8 // how many of them are still to be skipped
}

// boundedBuffer collects compressed bytes. Writing more than limit bytes fails
// with errNoGain.
type boundedBuffer struct {
	buf   []byte
	limit int
}

func (s *boundedBuffer) WriteByte(c byte) error {
	if len(s.buf) >= s.limit {
		return errNoGain
	}
	s.buf = append(s.buf, c)
	return nil
}

func (s *boundedBuffer) Write(p []byte) (int, error) {
	if len(s.buf)+len(p) > s.limit {
		return 0, errNoGain
	}
	s.buf = append(s.buf, p...)
	return len(p), nil
}

// expect makes room for n more bytes, unless the buffer is short enough to be
// reused.
func (s *boundedBuffer) expect(n int) {
	if n > maxRetained {
		s.buf = slices.Grow(s.buf, n)
	}
}

// Flush does nothing. The LZW writer requires it.
func (s *boundedBuffer) Flush() error { return nil }

// tryCompress compresses a message, which may consist of several slices, and
// reports whether the result is shorter. It returns false without trying if the
// message is short or has to be skipped: see Compressor. The result is valid
// until the next call, unless the caller detaches it.
func (c *Compressor) tryCompress(msg ...[]byte) (m Compressed, shorter bool) {
	size := totalSize(msg)
	if size < minCompress {
		return m, false
	}
	typ := msg[0][0]
	skip := &c.backoffs[typ%typeBuckets][bits.Len(uint(size))]
	if skip.remaining > 0 {
		skip.remaining--
		return m, false
	}
	if len(msg) == 1 && c.result.Algo == c.Algorithm && bytes.Equal(msg[0], c.latest) {
		return c.result, true
	}
	m, shorter = c.compress(msg...)
	if shorter {
		*skip = backoff{}
		if len(msg) == 1 && size <= maxRemembered {
			c.latest, c.result = append(c.latest, msg[0]...), m
		}
		return m, true
	}
	skip.length = min(2*skip.length+1, maxSkip)
	skip.remaining = skip.length
	return m, false
}

// compress is like tryCompress but does not skip any messages.
func (c *Compressor) compress(msg ...[]byte) (m Compressed, shorter bool) {
	c.latest, c.result = c.latest[:0], Compressed{}
	if cap(c.out.buf) > maxRetained {
		c.out.buf = nil
	}
	if c.Algorithm == Snappy {
		c.out.buf = appendSnappy(c.out.buf[:0], msg)
	} else if !c.compressLZW(msg) {
		return m, false
	}
	m = Compressed{Algo: c.Algorithm, Buf: c.out.buf}
	return m, compressedOverhead+lengthSize(len(m.Buf))+len(m.Buf) < totalSize(msg)
}

// detach gives the memory of the latest result to the caller, and reports whether
// it has done so. A short result stays, because its buffer is reused. So does one
// that fills little of its buffer, all of which a slow receiver would hold.
func (c *Compressor) detach() bool {
	if n := len(c.out.buf); n <= maxRetained || n < cap(c.out.buf)/4*3 {
		return false
	}
	c.out.buf = nil
	return true
}

// totalSize returns the size of a message that consists of several slices.
func totalSize(msg [][]byte) (n int) {
	for _, b := range msg {
		n += len(b)
	}
	return n
}

// lengthSize returns the number of bytes that msgpack writes before a byte
// slice of n bytes: its format and length.
func lengthSize(n int) int {
	switch {
	case n <= fixRawMax:
		return 1
	case n <= math.MaxUint16:
		return 3
	default:
		return 5
	}
}

// compressLZW writes the compressed form of msg to c.out.buf. It stops and
// returns false if msg does not become shorter.
func (c *Compressor) compressLZW(msg [][]byte) bool {
	c.out.buf, c.out.limit = c.out.buf[:0], totalSize(msg)-compressedOverhead
	if c.lzw == nil {
		c.lzw = lzw.NewWriter(&c.out, lzw.LSB, litWidth).(*lzw.Writer)
	} else {
		c.lzw.Reset(&c.out, lzw.LSB, litWidth)
	}
	trial := trialSize // bytes to compress before the first check
	for _, b := range msg {
		if first := b[:min(len(b), trial)]; len(first) > 0 {
			if _, err := c.lzw.Write(first); err != nil {
				return false
			}
			trial -= len(first)
			if trial == 0 {
				if len(c.out.buf) >= trialSize {
					return false // the first trialSize bytes did not become shorter
				}
				c.out.expect(expectedRest(len(c.out.buf), trialSize, totalSize(msg)))
			}
			b = b[len(first):]
		}
		if _, err := c.lzw.Write(b); err != nil {
			return false
		}
	}
	return c.lzw.Close() == nil
}

// expectedRest estimates the remaining output of a codec that has turned read of
// total bytes into written bytes. It adds an eighth, because a buffer that is too
// short must be copied.
func expectedRest(written, read, total int) int {
	rest := int64(written) * int64(total-read) / int64(read)
	return int(min(rest+rest/8, maxStreamInflated))
}

// extend returns a copy of b with capacity for n more bytes. It first calls
// budget(n), unless budget is nil. If budget returns an error, extend allocates
// nothing.
func extend(b []byte, n int, budget func(int) error) ([]byte, error) {
	if err := reserve(budget, n); err != nil {
		return b, err
	}
	longer := make([]byte, len(b), len(b)+n)
	copy(longer, b)
	return longer, nil
}

// Compressed contains one compressed message.
type Compressed struct {
	Algo Algorithm
	Buf  []byte
}

// firstByte returns the first byte of the decompressed content, which is the
// type of the message. The result is arbitrary if Buf is invalid or shorter
// than 16 bytes.
func (x *Compressed) firstByte() byte {
	b := x.Buf
	switch {
	case len(b) < 16: // too short for the highest index below, 15
		return 0
	case x.Algo == LZW:
		// The first codes have 9 bits. The first one clears the code
		// table, and the second one is the byte.
		return byte(binary.LittleEndian.Uint32(b) >> (litWidth + 1))
	default:
		// A snappy block begins with the decompressed size and a literal.
		// The literal is a tag, up to four length bytes, and the data.
		_, tagAt := binary.Uvarint(b)
		if tagAt <= 0 {
			return 0
		}
		tag := int(b[tagAt] >> 2) // 60 to 63 for 1 to 4 length bytes
		lengthBytes := max(0, tag-59)
		return b[tagAt+1+lengthBytes]
	}
}

// appendContent decompresses the message and appends it to dst. It returns an
// error if the result is longer than limit bytes, or if budget does not allow
// the memory: see extend.
func (x *Compressed) appendContent(dst []byte, f *inflater, limit int, budget func(int) error) ([]byte, error) {
	switch x.Algo {
	case LZW:
		return f.appendInflated(dst, x.Buf, limit, budget)
	case Snappy:
		return decodeSnappy(dst, x.Buf, limit, budget)
	default:
		return dst, errAlgo
	}
}

// Append appends the encoded message, including its type byte, and returns the
// extended slice.
func (x *Compressed) Append(b []byte) []byte { return appendBytes(x.appendHead(b), x.Buf) }

// appendHead appends all that precedes the length of Buf.
func (x *Compressed) appendHead(b []byte) []byte {
	b = append(b, byte(TypeCompressed), fixMap|2) // a msgpack map with 2 fields
	b = appendUint(append(b, keyAlgo...), uint32(x.Algo))
	return append(b, keyBuf...)
}

// Decode decodes body, the bytes after the type byte. It ignores trailing
// bytes. On error x is unchanged.
func (x *Compressed) Decode(body []byte) error {
	_, err := x.DecodeNext(body)
	return err
}

// DecodeNext is like Decode but returns the bytes that follow the message. The
// error wraps ErrShort if b ends inside the message.
func (x *Compressed) DecodeNext(b []byte) (rest []byte, err error) {
	var m Compressed
	r := readMap(b, 2)
	r = r.key(keyAlgo)
	algo, r := r.uint8()
	r = r.key(keyBuf)
	m.Algo = Algorithm(algo)
	m.Buf, r = r.bytes()
	if r == nil { // invalid, or encoded differently than by Append
		return decodeGeneric(b, x)
	}
	*x = m
	return r, nil
}
