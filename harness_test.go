package memberlist_test

import (
	"slices"
	"strings"
	"sync"
	"testing"

	. "github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/swim"
	. "github.com/memberlist/memberlist/internal/test/nodetest"
	"go.uber.org/goleak"
)

// TestMain fails the package's tests when one of them leaves a goroutine
// behind.
func TestMain(m *testing.M) {
	goleak.VerifyTestMain(m)
}

// stringRecorder is a list of strings that is safe for concurrent use.
type stringRecorder struct {
	mu  sync.Mutex
	all []string
}

func (s *stringRecorder) add(what string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.all = append(s.all, what)
}

// sorted returns all strings in alphabetical order.
func (s *stringRecorder) sorted() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := slices.Sorted(slices.Values(s.all))
	return strings.Join(all, ", ")
}

// memberState returns the state and incarnation of a member in the table of m.
// The state is "" if the name is unknown.
func memberState(m *Memberlist, name string) (state string, incarnation uint32) {
	Engine(m).View(func(c *swim.Machine) {
		if row, ok := c.Lookup(name); ok {
			state, incarnation = row.State.String(), row.Incarnation
		}
	})
	return state, incarnation
}
