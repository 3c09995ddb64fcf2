package swim

import (
	"strings"
	"unicode"
	"unicode/utf8"
)

// CleanName returns a configured name as the node announces it. Text loses the
// spaces and line ends around it, which it has if it was read from a file. Any
// other name stays as it is: it may be a binary ID, of which each byte counts.
func CleanName(name string) string {
	trimmed := strings.TrimSpace(name)
	if !utf8.ValidString(trimmed) || strings.ContainsFunc(trimmed, unicode.IsControl) {
		return name
	}
	return trimmed
}
