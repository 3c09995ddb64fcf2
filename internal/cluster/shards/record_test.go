package shards

import (
	"testing"
	"time"
)

// A member of 0.17.0 takes the versions of its writes from its wall clock. If the
// upgraded members took theirs from a clock that is ahead, its later writes would lose.
func TestCrashBesideOlderMemberLeavesClock(t *testing.T) {
	const olderFlags = flagSettled | flagVouches | flagAlsoByStream | flagStale
	for seed := range seeds() {
		w := newWorld(seed, 16)
		w.voters, w.records = []string{"a", "b", "older"}, make(map[string]Record)
		w.tamper = func(_ *member, msg *Message) {
			if msg.From == "older" {
				b := msg.Append(nil)
				b[1] &= olderFlags
				*msg, _ = Decode(b)
			}
		}
		for _, name := range w.voters {
			w.start(name, 0)
		}
		w.sleep(20 * time.Second)
		for _, name := range w.voters {
			w.kill(w.byName[name])
		}
		delete(w.records, "older") // 0.17.0 stores none
		w.start("older", 0)
		restarted := []*member{w.start("a", 0), w.start("b", 0)}
		w.sleep(20 * time.Second)
		for _, m := range restarted {
			fence := m.machine.Fence()
			ahead := time.Duration(fence.Version(w.now)-w.time(m).Wall) * time.Microsecond
			if fence.IsIdle || ahead > time.Second {
				t.Fatalf("seed %d: %s runs %v, with versions %v ahead of the time", seed, m.Name, formatSet(m.machine.runs), ahead)
			}
		}
	}
}
