package textfile

import (
	"regexp"
	"strings"
	"testing"
)

// markup matches bold type, and all of a link but its text.
var markup = regexp.MustCompile(`\*\*|\[|\]\([^)]*\)`)

// WantQuote fails the test unless a page of the manual contains a quotation. It
// ignores the page's line breaks, links and bold type.
func WantQuote(t testing.TB, page, quote string) {
	t.Helper()
	text, err := Read(page)
	if err != nil {
		t.Fatal(err)
	}
	words := strings.Fields(markup.ReplaceAllString(string(text), ""))
	if !strings.Contains(strings.Join(words, " "), quote) {
		t.Errorf("%s lacks a sentence on which the tests rely: %q", page, quote)
	}
}
