package diagnose

import (
	"cmp"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/memberlist/memberlist/internal/util/logging"
)

// Problem is something that keeps a node from being a member, or from doing its
// work.
type Problem struct {
	Code     Code
	Severity Severity
	Time     time.Time // when it began; for refusals, joins and conflicts, when it last occurred
	Text     string    // whole sentences
}

// newProblem returns a problem with the usual severity of its code.
func newProblem(code Code, at time.Time, format string, args ...any) Problem {
	return Problem{code, code.Severity(), at, fmt.Sprintf(format, args...)}
}

// sortProblems sorts by severity, and then the latest problem first.
func sortProblems(all []Problem) {
	order := []Severity{Critical, Warning, Info}
	slices.SortFunc(all, func(a, b Problem) int {
		return cmp.Or(slices.Index(order, a.Severity)-slices.Index(order, b.Severity), b.Time.Compare(a.Time), cmp.Compare(a.Text, b.Text))
	})
}

const (
	// maxReported is the number of problems with one code on a Board. Nobody reads
	// more. Those with another code are never displaced.
	maxReported = 64
	// maxText is the length in bytes to which the text of a reported problem is
	// truncated. It may contain an error of the application, or a command line.
	maxText = 2048
)

// Board has the problems that parts of a node report themselves, because they
// know when a problem begins and ends. The zero value is empty. Its methods are
// safe for concurrent use, and may be called with any lock held.
type Board struct {
	mu       sync.Mutex
	problems map[Code]*lru[string, reported] // by subject; nil until the first Set
}

// reported is a problem on a Board.
type reported struct {
	Problem
	until time.Time // when it ends; zero if only Clear ends it
}

// isOver reports whether the problem has ended by itself.
func (r *reported) isOver() bool { return !r.until.IsZero() && !time.Now().Before(r.until) }

// Set reports a problem, which lasts until Clear. subject distinguishes problems
// with the same code, and may be empty. Another Set changes the text, but not
// the time.
func (b *Board) Set(code Code, subject, text string) {
	b.set(code, code.Severity(), subject, text, time.Time{})
}

// Warn is like Set, for a problem that is only expected so far. It is a Warning,
// whatever the code.
func (b *Board) Warn(code Code, subject, text string) {
	b.set(code, Warning, subject, text, time.Time{})
}

// SetFor is like Set, for a problem whose end nobody notices. It ends unless it
// is set again within d.
func (b *Board) SetFor(d time.Duration, code Code, subject, text string) {
	b.set(code, code.Severity(), subject, text, time.Now().Add(d))
}

func (b *Board) set(code Code, severity Severity, subject, text string, until time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.problems == nil {
		b.problems = make(map[Code]*lru[string, reported])
	}
	if b.problems[code] == nil {
		b.problems[code] = newLRU[string, reported](maxReported)
	}
	p := b.problems[code].use(subject)
	if p.Code == "" || p.isOver() {
		p.Problem = newProblem(code, time.Now(), "")
	}
	p.Severity, p.Text, p.until = severity, logging.Truncate(text, maxText), until
}

// Clear ends a problem, if it exists.
func (b *Board) Clear(code Code, subject string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if subjects := b.problems[code]; subjects != nil {
		subjects.remove(subject)
	}
}

// Problems returns the problems that have not ended.
func (b *Board) Problems() (all []Problem) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, subjects := range b.problems {
		for _, p := range subjects.all {
			if !p.isOver() {
				all = append(all, p.Problem)
			}
		}
	}
	return all
}
