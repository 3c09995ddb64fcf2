package text

import "strings"

// Sentence adds a period to a text, unless that ends like a sentence already. It
// is for texts that end with an error, which may be a question.
func Sentence(s string) string {
	for _, end := range []string{".", "?", "!", "…"} {
		if strings.HasSuffix(s, end) {
			return s
		}
	}
	return s + "."
}
