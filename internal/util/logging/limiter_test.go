package logging

import (
	"io"
	"log/slog"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// The limiter logs only the first record of each kind in a period of 10
// seconds. It adds the number of records of that kind that it suppressed in the
// previous period.
func TestLimiterLogsFirstOfPeriod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, out := newTestLogger()
		limiter := NewLimiter(l)
		for range 100 { // ten per second, for one period
			limiter.Warn("label", "dropped", slog.String("from", "x"))
			time.Sleep(100 * time.Millisecond)
		}
		limiter.Warn("label", "dropped")
		limiter.Warn("seal", "other")
		time.Sleep(limitPeriod)
		limiter.Warn("label", "dropped")
		want := "[WARN] memberlist: dropped from=x\n" +
			"[WARN] memberlist: dropped suppressed=99\n" +
			"[WARN] memberlist: other\n" +
			"[WARN] memberlist: dropped\n"
		if out.String() != want {
			t.Errorf("got\n%swant\n%s", out, want)
		}
	})
}

func TestLimiterKindsAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, out := newTestLogger()
		limiter := NewLimiter(l)
		for i := range 10 * maxKinds {
			limiter.Warn("kind "+strconv.Itoa(i), "x")
		}
		if got := strings.Count(out.String(), "\n"); got != maxKinds+1 {
			t.Errorf("logged %d lines, want one for each of %d kinds and one for the rest", got, maxKinds)
		}
		if got := len(limiter.kinds); got > maxKinds+1 {
			t.Errorf("%d kinds are kept", got)
		}
		time.Sleep(limitPeriod)
		limiter.Warn("a new kind", "x")
		if got := strings.Count(out.String(), "\n"); len(limiter.kinds) != 1 || got != maxKinds+2 {
			t.Errorf("after a period without records: %d kinds kept, %d lines logged in total", len(limiter.kinds), got)
		}
	})
}

func TestLimiterConcurrentAndNil(t *testing.T) {
	var none *Limiter
	none.Warn("kind", "text") // must not panic
	limiter := NewLimiter(slog.New(slog.NewTextHandler(io.Discard, nil)))
	done := make(chan struct{})
	for range 4 {
		go func() {
			for i := range 1000 {
				limiter.Warn(strconv.Itoa(i%10), "text")
			}
			done <- struct{}{}
		}()
	}
	for range 4 {
		<-done
	}
	suppressed := 0
	for _, k := range limiter.kinds {
		suppressed += k.suppressed
	}
	if suppressed != 4000-10 { // all but the first record of each of ten kinds
		t.Errorf("%d records suppressed, want %d", suppressed, 4000-10)
	}
}
