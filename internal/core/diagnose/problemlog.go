package diagnose

import (
	"log/slog"
	"slices"
	"time"
)

// logPeriod is the time between two looks at the problems. Some problems are
// the absence of messages, so no event shows when they begin. With the default
// settings, they take ten seconds or more to show, so more looks would gain
// little.
const logPeriod = 5 * time.Second

// LogProblems logs when the first problem with a code begins and when the last
// one ends, until done is closed. Problems of severity Info are left out.
func LogProblems(log *slog.Logger, problems func() []Problem, done <-chan struct{}) {
	ticker := time.NewTicker(logPeriod)
	defer ticker.Stop()
	for logged := []Code(nil); ; {
		select {
		case <-ticker.C:
			logged = logChanges(log, logged, problems())
		case <-done:
			return
		}
	}
}

// logChanges logs the difference between the earlier codes and the problems, and
// returns the codes of these.
func logChanges(log *slog.Logger, before []Code, problems []Problem) (now []Code) {
	for _, p := range problems {
		if p.Severity == Info || slices.Contains(now, p.Code) {
			continue
		}
		now = append(now, p.Code)
		if !slices.Contains(before, p.Code) {
			log.Warn("problem", "code", string(p.Code), "severity", string(p.Severity), "text", p.Text)
		}
	}
	for _, code := range before {
		if !slices.Contains(now, code) {
			log.Info("problem ended", "code", string(code))
		}
	}
	return now
}
