package main

// Names, metadata and errors come from other hosts, so nothing is printed as it
// is: a control character could move the cursor or change the terminal.

import (
	"encoding/json"
	"fmt"
	"io"
	"io/fs"
	"strings"
	"unicode"
	"unicode/utf16"

	"github.com/memberlist/memberlist/internal/util/text"
)

// printJSON prints a value as one line of JSON. Package json escapes only the
// control characters of ASCII; here all that are not printable are escaped
// (RFC 8259, section 7).
func printJSON(w io.Writer, value any) error {
	encoded, err := json.Marshal(value)
	if err != nil {
		return err
	}
	var line strings.Builder
	for _, r := range string(encoded) {
		if unicode.IsPrint(r) {
			line.WriteRune(r)
			continue
		}
		for _, unit := range utf16.AppendRune(nil, r) {
			fmt.Fprintf(&line, `\u%04x`, unit)
		}
	}
	_, err = fmt.Fprintln(w, line.String())
	return err
}

// printLines prints a text with all control characters escaped, except its line
// ends.
func printLines(w io.Writer, lines string) error {
	for line := range strings.Lines(lines) {
		if _, err := fmt.Fprintln(w, text.Printable(strings.TrimSuffix(line, "\n"))); err != nil {
			return err
		}
	}
	return nil
}

// isTerminal reports whether w is a character device, and so no pipe or file.
func isTerminal(w io.Writer) bool {
	file, ok := w.(fs.File)
	if !ok {
		return false
	}
	info, err := file.Stat()
	return err == nil && info.Mode()&fs.ModeCharDevice != 0
}

// withHint adds a line to an error that says what to do.
func withHint(err error, hint string) error {
	if hint == "" {
		return err
	}
	return fmt.Errorf("%w\n%s", err, hint)
}
