package cluster

import (
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/replica"
)

// clock measures the time since its creation, including the time during which
// the computer was suspended. On Linux, Go's monotonic clock stops during a
// suspension, so clock uses the uptime in /proc/uptime. On systems without this
// file, suspensions may not be counted. A clock is safe for concurrent use.
type clock struct {
	mu          sync.Mutex
	start       time.Time
	startUptime time.Duration // uptime of the computer at start
	suspended   time.Duration // total length of the suspensions since start
	ahead       time.Duration // only for tests: error of the wall clock
	wallAhead   time.Duration // how far the wall clock was ahead of the monotonic clock when the uptime was last read
}

// minSuspend is the shortest suspension that is noticed. Smaller corrections of
// the wall clock do not cause a read of the uptime.
const minSuspend = 10 * time.Second

func newClock() clock { return clock{start: time.Now(), startUptime: uptime()} }

// now returns the time since the creation of the clock, and the wall clock.
func (c *clock) now() replica.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	elapsed := now.Sub(c.start)                       // on the monotonic clock
	wallElapsed := now.Round(0).Sub(c.start.Round(0)) // on the wall clock, because Round(0) removes the monotonic clock
	// If the wall clock has moved ahead of the monotonic clock, the computer
	// was suspended or the wall clock was set. The uptime shows which of the
	// two happened.
	if ahead := wallElapsed - elapsed; (ahead - c.wallAhead).Abs() > minSuspend {
		c.wallAhead = ahead
		if up := uptime(); up > 0 && c.startUptime > 0 {
			c.suspended = max(c.suspended, up-c.startUptime-elapsed)
		}
	}
	return replica.Time{Now: elapsed + c.suspended, Wall: uint64(max(0, now.Add(c.ahead).UnixMicro()))}
}

// uptime returns the time since the computer was started, including
// suspensions. It returns 0 if this time is unknown.
func uptime() time.Duration {
	b, err := os.ReadFile("/proc/uptime")
	if err != nil {
		return 0
	}
	text, _, _ := strings.Cut(string(b), " ")
	seconds, err := strconv.ParseFloat(text, 64)
	if err != nil {
		return 0
	}
	return time.Duration(seconds * float64(time.Second))
}
