package status

// This file decides when the page asks for the cause of a member's failure.

import (
	"context"
	"sync"
	"syscall"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/internal/util/errno"
)

// maxExamined is the maximum number of members whose cause of failure is being
// looked for. Each one causes a TCP connection. If hundreds fail at once, they
// usually share a cause, and the others follow in later snapshots.
const maxExamined = 16

// examiner looks for causes in the background. The results are in later snapshots.
type examiner struct {
	list *memberlist.Memberlist
	busy chan struct{} // has an element for each member that is being examined

	mu     sync.Mutex
	paused map[string]time.Time // when each paused member was last examined
}

func newExaminer(list *memberlist.Memberlist) *examiner {
	return &examiner{list: list, busy: make(chan struct{}, maxExamined)}
}

// examine starts to examine the failing members without a cause, and from time to
// time the paused ones: an operator or a liveness probe often kills those.
func (e *examiner) examine(members []member) {
	e.mu.Lock()
	defer e.mu.Unlock()
	paused := make(map[string]time.Time)
	for _, m := range members {
		switch {
		case m.mayFail && m.Cause == "":
			e.start(func() { e.list.Explain(m.Name) })
		case m.Code == memberlist.CodeProcessPaused:
			last := e.paused[m.Name]
			if time.Since(last) >= recheckInterval(time.Since(m.Since)) && e.start(func() { e.recheck(m.node) }) {
				last = time.Now()
			}
			paused[m.Name] = last
		}
	}
	e.paused = paused
}

// recheckInterval grows with the age of a failure, because each connection stays
// in the listen backlog of the paused process.
func recheckInterval(age time.Duration) time.Duration {
	return min(max(age/10, 5*time.Second), time.Minute)
}

// recheck updates the cause of a paused member if its host refuses connections.
// Silence changes nothing, because a full listen backlog looks like a host that is
// down.
func (e *examiner) recheck(n *memberlist.Node) {
	ctx, cancel := context.WithTimeout(context.Background(), askTimeout)
	defer cancel()
	if _, err := e.list.MembersOf(ctx, n); errno.Is(err, syscall.ECONNREFUSED) {
		e.list.Explain(n.Name)
	}
}

// start runs an examination, unless many others are running.
func (e *examiner) start(examine func()) (started bool) {
	select {
	case e.busy <- struct{}{}:
		go func() {
			defer func() { <-e.busy }()
			examine()
		}()
		return true
	default:
		return false
	}
}
