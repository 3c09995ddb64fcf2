package statesync

// This file reports push/pulls that keep timing out.

import (
	"fmt"
	"sync"

	"github.com/memberlist/memberlist/internal/core/diagnose"
	"github.com/memberlist/memberlist/internal/core/stream"
	"github.com/memberlist/memberlist/internal/core/swim"
	"github.com/memberlist/memberlist/internal/util/logging"
)

// maxTimeouts is the score at which the problem begins. A stalled member or an
// outage causes one or two timeouts.
const maxTimeouts = 3

const timeoutText = "Push/pulls keep timing out, most recently with %s, so lost broadcasts are repaired late or never. " +
	"Within Config.TCPTimeout (%v), both members must call Delegate.LocalState and send the result, which has %d bytes on this node."

const slowStateText = "Push/pulls keep timing out, so lost broadcasts are repaired late or never. " +
	"Delegate.LocalState takes longer than Config.TCPTimeout (%v) on this node."

// timeouts has a score that rises with each timeout, and falls with each success.
// The problem ends only at 0, so it does not flap if a few push/pulls succeed.
type timeouts struct {
	mu    sync.Mutex
	score int // from 0 to maxTimeouts
}

// noteTimeout counts the result of a push/pull that was to carry both states. A
// member that cannot be reached, or has failed meanwhile, is another problem.
func (s *Syncer) noteTimeout(with swim.Peer, o *outbound, err error) {
	switch {
	case err == nil:
		s.addTimeouts(-1, "")
	case o.isUserLate:
		s.addTimeouts(1, fmt.Sprintf(slowStateText, s.Timeout))
	case stream.IsTimeout(err) && o.took > 0 && s.isMember(with.Name):
		s.addTimeouts(1, fmt.Sprintf(timeoutText, logging.Name(with.Name), s.Timeout, len(o.user)))
	}
}

// addTimeouts changes the score, and begins or ends the problem with that text.
func (s *Syncer) addTimeouts(n int, text string) {
	t := &s.timeouts
	t.mu.Lock()
	defer t.mu.Unlock()
	t.score = min(max(t.score+n, 0), maxTimeouts)
	switch t.score {
	case 0:
		s.Problems.Clear(diagnose.PushPullTimeout, "")
	case maxTimeouts:
		s.Problems.Set(diagnose.PushPullTimeout, "", text)
	}
}

// isMember reports whether a node is listed as alive or suspect.
func (s *Syncer) isMember(name string) (is bool) {
	s.Engine.View(func(m *swim.Machine) {
		member, found := m.Lookup(name)
		is = found && member.State <= swim.Suspect
	})
	return is
}
