package join

// This file lets a source say that its answer is incomplete. It cannot return an error
// with its addresses, because a program's function that wraps it would discard them.

import (
	"context"
	"errors"
	"io/fs"
	"sync/atomic"
)

type gapKey struct{}

// ReportGap says that the source that was called with ctx lacks some addresses because
// of err. It ignores nil, and a name or file that does not exist, which is an answer.
func ReportGap(ctx context.Context, err error) {
	first, ok := ctx.Value(gapKey{}).(*atomic.Pointer[error])
	if ok && err != nil && !onlyNotFound(err) && !errors.Is(err, fs.ErrNotExist) {
		first.CompareAndSwap(nil, &err)
	}
}

// withGaps returns a context for ReportGap, and a function that returns the first gap.
func withGaps(ctx context.Context) (_ context.Context, gap func() error) {
	first := new(atomic.Pointer[error])
	return context.WithValue(ctx, gapKey{}, first), func() error {
		if err := first.Load(); err != nil {
			return *err
		}
		return nil
	}
}
