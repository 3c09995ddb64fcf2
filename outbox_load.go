package memberlist

// This file keeps a new member from forwarding the state that it loads, which the
// other members have already. Forward cannot see who calls it, and must not ignore
// a NotifyMsg that runs at the same time. So it looks at the goroutine. If
// MergeRemoteState forwards on another one, that only costs traffic.

import (
	"sync"
	"sync/atomic"

	"github.com/memberlist/memberlist/internal/util/task"
)

// loaders are the goroutines that run MergeRemoteState for a node that is not
// ready. The zero value has none.
type loaders struct {
	count atomic.Int64 // without any, the goroutine's ID is not needed
	ids   sync.Map
}

// addCaller adds the calling goroutine, until remove is called.
func (l *loaders) addCaller() (remove func()) {
	id, ok := task.GoroutineID()
	if !ok {
		return func() {}
	}
	l.ids.Store(id, nil)
	l.count.Add(1)
	return func() {
		l.count.Add(-1)
		l.ids.Delete(id)
	}
}

// hasCaller reports whether the calling goroutine is one of them.
func (l *loaders) hasCaller() bool {
	if l.count.Load() == 0 {
		return false
	}
	id, _ := task.GoroutineID() // addCaller stores nothing without an ID
	_, found := l.ids.Load(id)
	return found
}
