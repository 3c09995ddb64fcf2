package journal

import (
	"errors"
	"time"
)

const (
	// minGrowth is the number of bytes by which any file may grow, if the disk
	// has room. Otherwise a small file would be rewritten after a few changes.
	minGrowth = 1 << 20
	// minGrowthWhenFull is the same for a disk that is almost full.
	minGrowthWhenFull = minGrowth / 16

	// Erased data stays in the file for eraseDelay, and eraseDelayPerMiB for
	// each MiB of it. So rewrites for this reason write 17 KiB per second at
	// most. No obsolete data stays for longer than obsoleteDelay.
	eraseDelay       = 30 * time.Second
	eraseDelayPerMiB = time.Minute
	obsoleteDelay    = time.Hour

	// repairPause is the time between rewrites while changes cannot be stored:
	// short, because they are at risk, but a failing disk gets some rest. If
	// they can be stored, the time doubles with each failure, up to
	// obsoleteDelay.
	repairPause = 5 * time.Second
	// noRoomPause limits that time if the failure has written nothing, so that
	// another attempt costs little.
	noRoomPause = time.Minute
)

// isLong reports whether a file should be rewritten because of its size: it has
// doubled, or it has used half of the space that its copy would leave free.
func isLong(base, size, free int64) bool {
	appended := size - base
	return appended > base+minGrowth || appended > max(free-base, minGrowthWhenFull)
}

// schedule decides when a file is rewritten.
type schedule struct {
	maxAge time.Duration // the longest time between two rewrites
	due    time.Time     // zero if no rewrite is planned
	erased bool          // the file has erased data

	err      error         // of the latest rewrite
	failedAt time.Time     // when it has failed; zero after a success
	pause    time.Duration // after failedAt
}

// newSchedule returns the schedule for a file of unknown age and content.
func newSchedule(now time.Time, maxAge time.Duration, size int64) schedule {
	s := schedule{maxAge: maxAge}
	s.planBy(now.Add(maxAge))
	if size > 0 {
		s.planBy(now.Add(eraseTime(size)))
	}
	return s
}

// eraseTime returns how long erased data may stay in a file of this size.
func eraseTime(size int64) time.Duration {
	const kib = 1024 // counting bytes would overflow a Duration
	return min(eraseDelay+time.Duration(size/kib)*(eraseDelayPerMiB/kib), obsoleteDelay)
}

// planBy plans a rewrite, unless an earlier one is planned.
func (s *schedule) planBy(t time.Time) {
	if s.due.IsZero() || t.Before(s.due) {
		s.due = t
	}
}

// changed records that some records of the file may be obsolete.
func (s *schedule) changed(now time.Time) { s.planBy(now.Add(obsoleteDelay)) }

// erase records that a file of this size has erased data.
func (s *schedule) erase(now time.Time, size int64) {
	s.erased = true
	s.planBy(now.Add(eraseTime(size)))
}

// compactAt returns the time of the next rewrite if changes can be stored.
func (s *schedule) compactAt() time.Time {
	if end := s.failedAt.Add(s.pause); end.After(s.due) {
		return end
	}
	return s.due
}

// mayRepair reports whether the file may be rewritten because changes cannot be
// appended.
func (s *schedule) mayRepair(now time.Time) bool { return !now.Before(s.failedAt.Add(repairPause)) }

// endPause allows a rewrite at once, as the last attempt.
func (s *schedule) endPause() { s.failedAt = time.Time{} }

// begin records that the records of a new file were selected. Only later
// changes make another rewrite necessary.
func (s *schedule) begin() { s.due, s.erased = time.Time{}, false }

// succeeded records that the new file has replaced the previous one.
func (s *schedule) succeeded(now time.Time) {
	s.err = nil
	s.failedAt, s.pause = time.Time{}, 0
	s.planBy(now.Add(s.maxAge))
}

// failed records that the previous file remains, with whatever it has.
func (s *schedule) failed(now time.Time, err error) {
	s.err, s.failedAt = err, now
	s.pause = min(max(2*s.pause, repairPause), obsoleteDelay)
	if errors.Is(err, errNoRoom) {
		s.pause = min(s.pause, noRoomPause)
	}
	s.due, s.erased = now, true
}
