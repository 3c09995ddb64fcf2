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

// LogProblems logs when the first problem with a code begins, when one becomes
// critical, and when the last one ends, until done is closed. Problems of severity
// Info are left out. So is the beginning of BroadcastTooLarge, which package
// broadcast logs at once, because the broadcast may be replaced before the next look.
func LogProblems(log *slog.Logger, problems func() []Problem, done <-chan struct{}) {
	ticker := time.NewTicker(logPeriod)
	defer ticker.Stop()
	for logged := []Problem(nil); ; {
		select {
		case <-ticker.C:
			logged = logChanges(log, logged, problems())
		case <-done:
			return
		}
	}
}

// logChanges logs the difference between its previous result and the problems,
// which are sorted by severity. It returns the first problem with each code.
func logChanges(log *slog.Logger, before, problems []Problem) (now []Problem) {
	for _, p := range problems {
		if p.Severity == Info || severityIn(now, p.Code) != "" {
			continue
		}
		now = append(now, p)
		if was := severityIn(before, p.Code); was != p.Severity && was != Critical && p.Code != BroadcastTooLarge {
			log.Warn("problem", "code", string(p.Code), "severity", string(p.Severity), "text", p.Text)
		}
	}
	for _, p := range before {
		if severityIn(now, p.Code) == "" {
			log.Info("problem ended", "code", string(p.Code))
		}
	}
	return now
}

// severityIn returns the severity of the first problem with a code, or "".
func severityIn(problems []Problem, code Code) Severity {
	if i := slices.IndexFunc(problems, func(p Problem) bool { return p.Code == code }); i >= 0 {
		return problems[i].Severity
	}
	return ""
}
