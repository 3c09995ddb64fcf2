package engine

// This file lets the application select the members for gossip and
// periodic push/pulls.

import (
	"time"

	"github.com/memberlist/memberlist/internal/core/swim"
	"github.com/memberlist/memberlist/internal/util/task"
)

const (
	// selectionInterval is the maximum time between two selections. The
	// delegate may change its choice without any event. A new choice then takes
	// effect as fast as a default probe, at little cost in an idle node.
	selectionInterval = time.Second
	// SelectionPause is the minimum time between two selections. It limits the cost when
	// many members change.
	SelectionPause = 50 * time.Millisecond
)

// Selector selects members when the member table has changed, and once a second.
type Selector struct {
	engine  *Engine
	calls   *task.Group // runs choose, until the node shuts down
	choose  func(all []swim.Member) swim.Selection
	changed chan struct{} // receives a value when members may have changed
}

// NewSelector returns a Selector. choose is called with all rows of the member table. It
// may block: its previous result is then used.
func NewSelector(e *Engine, calls *task.Group, choose func(all []swim.Member) swim.Selection) *Selector {
	return &Selector{engine: e, calls: calls, choose: choose, changed: make(chan struct{}, 1)}
}

// Notify is called when members may have changed. It does not block. A nil
// Selector ignores it.
func (s *Selector) Notify() {
	if s == nil {
		return
	}
	select {
	case s.changed <- struct{}{}:
	default: // changed already contains a value
	}
}

// Run selects members until closing is closed.
func (s *Selector) Run(closing <-chan struct{}) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	latest := uint64(0) // version of the member table at the latest selection
	for {
		select {
		case <-timer.C:
		case <-s.changed:
			if s.version() == latest {
				continue
			}
		case <-closing:
			return
		}
		latest = s.update()
		timer.Reset(selectionInterval)
		select {
		case <-time.After(SelectionPause):
		case <-closing:
			return
		}
	}
}

// version returns the version of the member table, which increases with each
// change.
func (s *Selector) version() (v uint64) {
	s.engine.View(func(m *swim.Machine) { v = m.Version() })
	return v
}

// update selects members. It returns the version of the member table from which
// it has selected them.
func (s *Selector) update() (version uint64) {
	var all []swim.Member
	s.engine.View(func(m *swim.Machine) {
		version, all = m.Version(), make([]swim.Member, 0, m.Len())
		for row := range m.All {
			all = append(all, row)
		}
	})
	var selected swim.Selection
	if s.calls.Do(func() { selected = s.choose(all) }) {
		s.engine.Step(func(m *swim.Machine, now time.Time) { m.Select(now, selected) })
	}
	return version
}
