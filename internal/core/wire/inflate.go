package wire

import (
	"bytes"
	"compress/lzw"
	"io"
)

// inflater decompresses LZW data. It keeps 20 KiB of memory between calls. The
// zero value is ready to use.
type inflater struct {
	lzw *lzw.Reader
	src bytes.Reader
}

// appendInflated decompresses the LZW data in src and appends the result to
// dst. It returns an error if the result is longer than limit bytes, or if
// budget does not allow the memory: see extend.
func (f *inflater) appendInflated(dst, src []byte, limit int, budget func(int) error) ([]byte, error) {
	if f.lzw == nil {
		f.lzw = new(lzw.Reader)
	}
	f.src.Reset(src)
	defer f.src.Reset(nil) // it must not keep a long message in memory
	f.lzw.Reset(&f.src, lzw.LSB, litWidth)
	out, err := f.appendAll(dst, limit, budget)
	if err != nil {
		return out[:len(dst)], err // out, not dst: the caller keeps the larger buffer
	}
	return out, nil
}

// appendAll reads to the end of the data. Each turn first reads a single byte,
// so that a result which just fits neither grows dst nor exceeds the limit.
func (f *inflater) appendAll(dst []byte, limit int, budget func(int) error) ([]byte, error) {
	for start := len(dst); ; {
		var first [1]byte
		size := len(dst) - start
		_, err := f.lzw.Read(first[:])
		switch {
		case err == io.EOF:
			return dst, nil
		case err == io.ErrUnexpectedEOF:
			return dst, errInflateCut
		case err != nil:
			return dst, errInflateBad
		case size == limit:
			return dst, errInflateTooMuch
		case len(dst) == cap(dst):
			if dst, err = extend(dst, min(f.growth(size)-1, limit-size)+1, budget); err != nil { // limit+1 may overflow
				return dst, err
			}
		}
		dst = append(dst, first[0])
		room := min(cap(dst)-len(dst), limit-size-1)
		n, _ := f.lzw.Read(dst[len(dst):][:room]) // the next Read repeats an error
		dst = dst[:len(dst)+n]
	}
}

// growth returns the number of bytes by which to grow a buffer that is full with
// size decompressed bytes. The buffer starts with about twice the compressed size
// and then doubles. An estimate from the ratio so far would save copies, but one that
// is too high takes the budget of other streams.
func (f *inflater) growth(size int) int {
	const (
		least = 512     // saves tiny steps
		most  = 1 << 20 // long input that turns out to be invalid costs no more
	)
	return max(least, min(2*int(f.src.Size()), most), size)
}
