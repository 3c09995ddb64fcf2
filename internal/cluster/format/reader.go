package format

import (
	"math"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/field"
)

// reader decodes a message or a record.
type reader struct {
	field.Reader
	writer string // of the latest entry; the next one often shares it
}

func newReader(b []byte) *reader { return &reader{Reader: field.NewReader(b)} }

// duration reads a number of milliseconds. It fails for values so large that a
// sum of four could overflow.
func (r *reader) duration() time.Duration {
	const limit = uint64(math.MaxInt64 / 4 / time.Millisecond)
	return time.Duration(r.UvarintUpTo(limit)) * time.Millisecond
}
