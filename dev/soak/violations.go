package main

import (
	"fmt"
	"slices"
	"sync"
)

// violations collects the failed checks of the test.
type violations struct {
	mu      sync.Mutex
	list    []string
	dropped int // number of violations that were not stored
}

// maxStored is the maximum number of violations that are stored. One fault can
// cause thousands, and the first ones show it.
const maxStored = 100

// add records a violation.
func (v *violations) add(format string, args ...any) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if len(v.list) == maxStored {
		v.dropped++
		return
	}
	v.list = append(v.list, fmt.Sprintf(format, args...))
}

// all returns the stored violations. If there were more, the last string says
// how many.
func (v *violations) all() []string {
	v.mu.Lock()
	defer v.mu.Unlock()
	all := slices.Clone(v.list)
	if v.dropped > 0 {
		all = append(all, fmt.Sprintf("and %d more", v.dropped))
	}
	return all
}

// count returns the number of violations, including those that were not stored.
func (v *violations) count() int {
	v.mu.Lock()
	defer v.mu.Unlock()
	return len(v.list) + v.dropped
}
