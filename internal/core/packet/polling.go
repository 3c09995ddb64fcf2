package packet

// This file decides how often the node calls GetBroadcasts without a
// notification. An idle node sleeps between its probes if all broadcasts come
// from queues, which wake it. Only a result of GetBroadcasts shows that the
// application has another source, so the first message from there may wait for
// a probe.

import "github.com/memberlist/memberlist/internal/core/swim"

// onlyQueues reports whether queues have announced all broadcasts so far. It is
// safe for concurrent use.
func (u *userBroadcasts) onlyQueues() bool {
	return u.sender.hasQueue.Load() && !u.otherSource.Load() && u.Shared == nil
}

// announces reports whether some source of broadcasts notifies the node. Any
// other application might return messages in every call of GetBroadcasts.
func (u *userBroadcasts) announces() bool {
	return u.appNotifies.Load() || u.sender.hasQueue.Load() || u.Shared != nil
}

// expectsNone reports whether the application had no broadcasts, and has
// announced none since.
func (u *userBroadcasts) expectsNone() bool { return u.idle && len(u.sender.newMessages) == 0 }

// adjustPolling is called after each send and round. drained is true if the
// application has no more messages.
func (u *userBroadcasts) adjustPolling(drained bool) {
	polling := swim.PollInRounds
	switch {
	case drained && u.appNotifies.Load():
		polling = swim.PollNever
	case drained && u.onlyQueues():
		polling = swim.PollAtProbes
	}
	wasIdle := u.idle
	u.idle = polling != swim.PollInRounds
	if u.idle || wasIdle {
		u.engine.PollUser(polling)
	}
}
