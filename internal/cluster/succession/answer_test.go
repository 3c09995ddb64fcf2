package succession

import (
	"testing"
	"time"
)

// The request of a close arrives when its caller has restarted. The receiver must not
// conclude that the new process has written its last entry.
func TestLateRequestOfFormerProcess(t *testing.T) {
	w := newWorld(1)
	a, b := w.start("a"), w.start("b")
	w.sleep(time.Second)
	w.run(a)
	w.sleep(3 * interval)
	late := Request{Shards: "s", Process: a.own.Process, Report: a.Report("b"), Next: 1000}
	w.exit(a)
	w.start("a")
	w.sleep(3 * interval)

	w.drain(b)
	w.answer(b, "a", late, func(Answer) {})
	w.sleep(interval)
	w.delay = func() time.Duration { return 2 * interval } // no answer arrives in time
	w.close(b)
	w.sleep(leaveTimeout)
	if b.isUp || !b.standing.Waits() {
		t.Errorf("a goes on, so b must close with a note, but it stores: %s", formatStanding(b.standing))
	}
}
