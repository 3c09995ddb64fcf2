package stream

import (
	"sync"

	"github.com/memberlist/memberlist/internal/core/wire"
)

// maxPooledRows is the maximum capacity of a pooled slice of rows. It is enough
// for the state of a cluster of ten thousand members.
const maxPooledRows = 16 << 10

// A Pool keeps the memory of a push/pull for the next one. The state of a large
// cluster takes megabytes, and allocating them takes longer than filling them.
type Pool struct {
	bytes sync.Pool // of *[]byte
	rows  sync.Pool // of *[]wire.Row
}

// GetBytes returns an empty slice with a capacity of at least size bytes.
func (p *Pool) GetBytes(size int) []byte {
	if b, ok := p.bytes.Get().(*[]byte); ok && cap(*b) >= size {
		return *b
	}
	return make([]byte, 0, size)
}

// putBytes stores a slice that is not used any more.
func (p *Pool) putBytes(b []byte) {
	if cap(b) > 0 && cap(b) <= wire.MaxPooled {
		b = b[:0]
		p.bytes.Put(&b)
	}
}

// GetText implements wire.Pool.
func (p *Pool) GetText() []byte { return p.GetBytes(0) }

// GetRows implements wire.Pool.
func (p *Pool) GetRows() []wire.Row {
	if rows, ok := p.rows.Get().(*[]wire.Row); ok {
		return *rows
	}
	return nil
}

// PutState stores the memory of a push/pull state that is not used any more. It
// does not store state.User, because the application may keep this slice.
func (p *Pool) PutState(state *wire.State) {
	if rows := state.Rows; cap(rows) > 0 && cap(rows) <= maxPooledRows {
		clear(rows) // the pool must not keep the data of the rows
		rows = rows[:0]
		p.rows.Put(&rows)
	}
	p.putBytes(state.Text)
	state.Rows, state.Text = nil, nil
}
