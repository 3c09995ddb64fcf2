package main

import (
	"flag"
	"fmt"
	"io"
	"os"
	"regexp"
)

// pageFlag declares the flag for the argument page of writeTable.
func pageFlag(fs *flag.FlagSet) *string {
	return fs.String("page", "", "Markdown `file` in which the table replaces the earlier one")
}

// writeTable writes the Markdown table that measure returns to w. Unless page is
// "", the table also replaces the one in that file that begins with heading.
func writeTable(w io.Writer, page, heading string, measure func() (string, error)) error {
	earlier := regexp.MustCompile(`(?m)^` + regexp.QuoteMeta(heading) + `.*\n(\|.*\n)*`)
	readPage := func() ([]byte, error) {
		text, err := os.ReadFile(page)
		if err == nil && !earlier.Match(text) {
			err = fmt.Errorf("%s has no table that begins with %q", page, heading)
		}
		return text, err
	}
	if page != "" { // before the measurement, which takes long
		if _, err := readPage(); err != nil {
			return err
		}
	}
	table, err := measure()
	if err != nil {
		return err
	}
	if _, err := io.WriteString(w, table); err != nil || page == "" {
		return err
	}
	text, err := readPage() // it may have been edited meanwhile
	if err != nil {
		return err
	}
	return os.WriteFile(page, earlier.ReplaceAllLiteral(text, []byte(table)), 0o644)
}
