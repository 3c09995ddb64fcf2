// Package textfile reads the text files of the repository for tests.
package textfile

import (
	"bytes"
	"os"
)

// Read is os.ReadFile, but lines end with LF also if an editor or Git on Windows
// has written CRLF.
func Read(name string) ([]byte, error) {
	text, err := os.ReadFile(name)
	return bytes.ReplaceAll(text, []byte("\r\n"), []byte("\n")), err
}
