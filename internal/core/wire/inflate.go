package wire

import "encoding/binary"

// LZW codes with 8-bit literals: 0 to 255 are literals, the next two are
// control codes. All higher codes are indexes of the code table, whose entries
// refer to earlier output.
const (
	lzwClear    = 1 << litWidth // clears the code table
	lzwEnd      = lzwClear + 1  // ends the data
	lzwMaxWidth = 12            // maximum number of bits of a code
)

// inflater decompresses LZW data. It keeps 32 KiB of memory between calls. The
// zero value is ready to use.
//
// It is faster than compress/lzw because the whole input and output are in
// memory: each code refers to contiguous earlier output, which is copied at
// once instead of byte by byte.
type inflater struct {
	table *[1 << lzwMaxWidth]span // the output that each code stands for
}

// span is a range of the output.
type span struct{ at, size uint32 }

// codes reads the codes in compressed data. They are packed without gaps, least
// significant bit first.
type codes struct {
	src   []byte
	bits  uint64 // bits taken from src but not read yet
	have  uint   // number of these bits
	width uint   // number of bits of the next code
}

// next returns the next code, or false at the end of the input.
func (c *codes) next() (code uint, ok bool) {
	if c.have < c.width && !c.fill() {
		return 0, false
	}
	code = uint(c.bits) & (1<<c.width - 1)
	c.bits >>= c.width
	c.have -= c.width
	return code, true
}

// fill moves bytes from src to bits until bits contains a complete code. It
// returns false if src is too short.
func (c *codes) fill() bool {
	if len(c.src) >= 4 {
		c.bits |= uint64(binary.LittleEndian.Uint32(c.src)) << c.have
		c.src = c.src[4:]
		c.have += 32
		return true
	}
	for c.have < c.width {
		if len(c.src) == 0 {
			return false
		}
		c.bits |= uint64(c.src[0]) << c.have
		c.src = c.src[1:]
		c.have += 8
	}
	return true
}

// output is the decompressed data, appended to the previous contents of dst.
type output struct {
	dst    []byte
	start  int             // position in dst where the decompressed data begins
	input  int             // size of the compressed data
	limit  int             // maximum size of the decompressed data
	budget func(int) error // is asked before dst grows by so many bytes; may be nil
}

// appendInflated decompresses the LZW data in src and appends the result to
// dst. It returns an error if the result is longer than limit bytes, or if
// budget does not allow the memory: see extend.
func (f *inflater) appendInflated(dst, src []byte, limit int, budget func(int) error) ([]byte, error) {
	if f.table == nil {
		f.table = new([1 << lzwMaxWidth]span)
	}
	out := output{dst: dst, start: len(dst), input: len(src), limit: limit, budget: budget}
	if err := f.inflate(&out, codes{src: src, width: litWidth + 1}); err != nil {
		return out.dst[:out.start], err // out.dst, not dst: the caller keeps the larger buffer
	}
	return out.dst, nil
}

// inflate decompresses all codes. Each code except the first after a clear code
// adds a table entry: the output of the previous code followed by the first
// byte of the current one.
func (f *inflater) inflate(out *output, in codes) error {
	// highest is the highest valid code. It stands for the entry that the
	// current code adds.
	highest := uint(lzwEnd)
	// prev is the output of the previous code. It is empty if the current
	// code adds no entry: after a clear code, and when the table is full.
	var prev span
	for {
		code, ok := in.next()
		switch {
		case !ok:
			return errInflateCut
		case code == lzwEnd:
			return nil
		case code == lzwClear:
			in.width, highest, prev = litWidth+1, lzwEnd, span{}
			continue
		}
		from, selfRef := f.table[code], false
		switch {
		case code < lzwClear: // a literal
			from = span{size: 1}
		case code == highest && prev.size > 0: // refers to the entry that it adds itself
			from, selfRef = span{prev.at, prev.size + 1}, true
		case code > highest:
			return errInflateBad
		}
		written := span{uint32(len(out.dst) - out.start), from.size}
		if err := out.room(int(from.size)); err != nil {
			return err
		}
		switch {
		case code < lzwClear:
			out.dst = append(out.dst, byte(code))
		case selfRef: // the previous output, followed by its first byte
			out.repeat(prev)
			out.dst = append(out.dst, out.dst[out.start+int(written.at)])
		default:
			out.repeat(from)
		}
		if prev.size > 0 {
			f.table[highest] = span{prev.at, prev.size + 1}
		}
		prev = written
		switch {
		case highest+1 < 1<<in.width:
			highest++
		case in.width < lzwMaxWidth: // from now on, codes have one more bit
			highest, in.width = highest+1, in.width+1
		default: // the table is full: add no more entries
			prev = span{}
		}
	}
}

// repeat appends a copy of earlier output. The capacity must be sufficient.
func (o *output) repeat(s span) {
	from, to, size := o.start+int(s.at), len(o.dst), int(s.size)
	if size <= 8 && to+8 <= cap(o.dst) { // faster: copy eight bytes and keep size of them
		all := o.dst[:to+8]
		binary.LittleEndian.PutUint64(all[to:], binary.LittleEndian.Uint64(all[from:]))
		o.dst = all[:to+size]
		return
	}
	o.dst = append(o.dst, o.dst[from:from+size]...)
}

// room ensures capacity for n more bytes. It returns an error if the limit or
// the budget does not allow them.
func (o *output) room(n int) error {
	if len(o.dst)-o.start+n <= min(o.limit, cap(o.dst)-o.start) {
		return nil
	}
	return o.grow(n)
}

// grow moves the output to a larger buffer with capacity for n more bytes.
func (o *output) grow(n int) (err error) {
	have := len(o.dst) - o.start
	if have+n > o.limit {
		return errInflateTooMuch
	}
	o.dst, err = extend(o.dst, max(n, inflateGrowth(have, o.input, o.limit)), o.budget)
	return err
}
