package rpc

import (
	"math/bits"
	"sync"
)

// buffers is a pool of memory for encoded requests. It has one size class for
// each power of two, so that a small request never pins a large buffer. The
// zero value is empty.
type buffers [bits.UintSize]sync.Pool

type buffer struct {
	data  []byte
	class int
}

// get returns an empty buffer, to which about size bytes will be appended.
func (p *buffers) get(size int) *buffer {
	class := bits.Len(uint(size))
	if b, ok := p[class].Get().(*buffer); ok {
		return b
	}
	return &buffer{class: class}
}

func (p *buffers) put(b *buffer) {
	b.data = b.data[:0]
	p[b.class].Put(b)
}
