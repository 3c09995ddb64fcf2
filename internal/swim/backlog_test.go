package swim

import (
	"fmt"
	"testing"

	"github.com/memberlist/memberlist/internal/wire"
)

// Push/pulls add unknown members, but they do not declare any dead.
func TestBacklogLeavesOutOnlyJoins(t *testing.T) {
	m := newTestMachine(t)
	m.addMembers("b", "c")
	for i := range 2 * backlog {
		m.Alive(m.now, aliveOf(fmt.Sprint("new-", i), 10+i, 1))
	}
	if m.Queued() != backlog || m.NumAlive() != 3+2*backlog {
		t.Fatalf("%d broadcasts are queued for %d members, want %d", m.Queued(), m.NumAlive(), backlog)
	}
	m.Dead(m.now, &wire.Dead{Incarnation: 1, Node: "b", From: "c"})
	m.Alive(m.now, aliveOf("c", 3, 2))
	m.Update(m.now, []byte("new"), nil)
	if got := m.Queued() - backlog; got != 3 {
		t.Errorf("%d of a death and two updates are queued", got)
	}
}
