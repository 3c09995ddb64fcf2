package logging

import (
	"context"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"time"
)

const (
	// limitPeriod is the interval to which the limits apply. A lasting fault
	// then takes a few lines per minute, and still shows that it lasts.
	limitPeriod = 10 * time.Second
	// eventBurst is the maximum number of membership events of one kind
	// that are logged per limitPeriod. A cluster causes fewer in normal
	// operation, and an operator cannot read more.
	eventBurst = 100
	// maxKinds is the number of kinds of records that are counted
	// separately. It is limited because other nodes can cause any number of
	// kinds: some kinds contain text from the network.
	maxKinds = 256
	// otherKinds is the kind of all records beyond maxKinds.
	otherKinds = "\x00other"
)

// Limiter logs records that other nodes can cause at any rate. It limits the
// number of records of each kind, and logs how many were suppressed. It is safe
// for concurrent use. A nil Limiter logs nothing.
type Limiter struct {
	log *slog.Logger

	mu    sync.Mutex // not held while a record is logged
	kinds map[string]*kind
}

// kind counts the records of one kind in the current period.
type kind struct {
	begun      time.Time
	logged     int
	suppressed int
}

// NewLimiter returns a Limiter that logs to l.
func NewLimiter(l *slog.Logger) *Limiter {
	return &Limiter{log: l, kinds: make(map[string]*kind)}
}

// FlushBriefly calls the function of that name for the Limiter's logger.
func (l *Limiter) FlushBriefly() {
	if l != nil {
		FlushBriefly(context.Background(), l.log)
	}
}

// Warn logs a warning, at most one of each kind in 10 seconds.
func (l *Limiter) Warn(kind, text string, attrs ...slog.Attr) {
	l.logLimited(slog.LevelWarn, kind, 1, text, attrs...)
}

// Event logs a membership event, at most 100 with the same text in 10 seconds.
func (l *Limiter) Event(level slog.Level, text string, attrs ...slog.Attr) {
	l.logLimited(level, text, eventBurst, text, attrs...)
}

// logLimited logs a record, but not more than limit records of its kind per
// period.
func (l *Limiter) logLimited(level slog.Level, kind string, limit int, text string, attrs ...slog.Attr) {
	suppressed, ok := l.allow(level, kind, limit)
	if !ok {
		return
	}
	if suppressed > 0 {
		attrs = append(slices.Clip(attrs), slog.Int("suppressed", suppressed)) // slices.Clip protects the array of the caller
	}
	l.log.LogAttrs(context.Background(), level, text, attrs...)
}

// WarnDropped logs that data from a peer was dropped, at most once for each
// kind in 10 seconds. It formats the address and the error only if the record
// is logged.
func (l *Limiter) WarnDropped(kind, text string, from net.Addr, err error) {
	suppressed, ok := l.allow(slog.LevelWarn, kind, 1)
	if !ok {
		return
	}
	source := "unknown"
	if from != nil {
		source = from.String()
	}
	attrs := []slog.Attr{slog.String("from", source), Error(err)}
	if suppressed > 0 {
		attrs = append(attrs, slog.Int("suppressed", suppressed))
	}
	l.log.LogAttrs(context.Background(), slog.LevelWarn, text, attrs...)
}

// Allow reports whether another warning of a kind may be logged, and how many
// were suppressed in the previous 10 seconds. It is for callers whose log
// record is expensive to create.
func (l *Limiter) Allow(kind string) (suppressed int, ok bool) {
	return l.allow(slog.LevelWarn, kind, 1)
}

// allow reports whether another record of a kind may be logged. limit is the
// maximum number of records of the kind per period. For the first record of a
// period, suppressed is the number of records that were suppressed in the
// previous one.
func (l *Limiter) allow(level slog.Level, name string, limit int) (suppressed int, ok bool) {
	if l == nil || !l.log.Enabled(context.Background(), level) {
		return 0, false
	}
	now := time.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	k := l.find(now, name)
	if k.begun.IsZero() || now.Sub(k.begun) >= limitPeriod {
		suppressed = k.suppressed
		*k = kind{begun: now}
	}
	if k.logged >= limit {
		k.suppressed++
		return 0, false
	}
	k.logged++
	return suppressed, true
}

// find returns the counters of a kind. If there are too many kinds, it removes
// those whose period is over. If that does not suffice, it returns the common
// counters of all further kinds. The lock must be held.
func (l *Limiter) find(now time.Time, name string) *kind {
	if k := l.kinds[name]; k != nil {
		return k
	}
	if len(l.kinds) >= maxKinds {
		if k := l.kinds[otherKinds]; k != nil && now.Sub(k.begun) < limitPeriod {
			return k // the loop below has found too many kinds less than a period ago
		}
		for old, k := range l.kinds {
			if now.Sub(k.begun) >= limitPeriod {
				delete(l.kinds, old)
			}
		}
		if len(l.kinds) >= maxKinds {
			name = otherKinds
		}
	}
	k := &kind{}
	l.kinds[strings.Clone(name)] = k // name may be part of a packet
	return k
}
