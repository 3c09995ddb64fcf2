package diagnose

// This file has the parts of sentences.

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// maxNames is the maximum number of names in an enumeration. The text must fit
// into a line of a log or a table.
const maxNames = 5

// enumerate returns the sorted names for a sentence, such as "b, c and d".
func enumerate(names []string) string {
	slices.Sort(names)
	if more := len(names) - maxNames; more > 0 {
		names = append(names[:maxNames:maxNames], fmt.Sprintf("%d more", more))
	}
	last := len(names) - 1
	if last > 0 {
		names = []string{strings.Join(names[:last], ", "), names[last]}
	}
	return strings.Join(names, " and ")
}

// upper changes a result of explanation.name for the beginning of a sentence.
// It does not change the names of nodes.
func upper(text string) string {
	if text == "this node" || text == "another member" {
		return strings.ToUpper(text[:1]) + text[1:]
	}
	return text
}

// count returns a number with a noun, such as "2 messages".
func count(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

func ago(d time.Duration) string {
	if d < time.Second {
		return "just now"
	}
	return span(d) + " ago"
}

func clock(t time.Time) string { return t.Format("15:04:05") }

// span formats a duration with a single unit, such as "90 s".
func span(d time.Duration) string {
	switch {
	case d < time.Second:
		return fmt.Sprintf("%d ms", d.Milliseconds())
	case d < 10*time.Second:
		return strings.TrimSuffix(fmt.Sprintf("%.1f", d.Seconds()), ".0") + " s"
	case d < 2*time.Minute:
		return fmt.Sprintf("%d s", int(d.Seconds()))
	case d < 2*time.Hour:
		return fmt.Sprintf("%d min", int(d.Minutes()))
	}
	return fmt.Sprintf("%d h", int(d.Hours()))
}
