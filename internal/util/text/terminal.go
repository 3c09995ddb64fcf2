package text

// This file prepares text from the network for terminals. Members choose
// their names and metadata, which may contain control characters.

import (
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Printable replaces all characters that a terminal might interpret with Go
// escape sequences, such as \x1b.
func Printable(text string) string {
	if utf8.ValidString(text) && !strings.ContainsFunc(text, func(r rune) bool { return !unicode.IsPrint(r) }) {
		return text
	}
	quoted := strconv.Quote(text)
	return quoted[1 : len(quoted)-1]
}

// Meta returns metadata as text. Text with control characters or invalid UTF-8
// is returned as a quoted Go string.
func Meta(meta []byte) string {
	if text := string(meta); utf8.ValidString(text) && !strings.ContainsFunc(text, unicode.IsControl) {
		return text
	}
	return strconv.Quote(string(meta))
}
