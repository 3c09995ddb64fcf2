package text

// This file reads what people type and save: text files in several
// encodings, and durations.

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

var errNotText = errors.New("it is not text in UTF-8 or UTF-16")

// Path returns the name of a file without the line end that it has if it was
// read from another file.
func Path(name string) string { return strings.TrimRight(name, "\r\n") }

// maxFile is the maximum size of a file with keys, certificates or addresses.
// The certificate bundle of an operating system has about 200 kB.
const maxFile = 16 << 20

// ReadFile reads a file whose name a user has given. It refuses one that is
// longer than maxFile, such as /dev/urandom.
func ReadFile(name string) ([]byte, error) {
	f, err := os.Open(Path(name))
	if err != nil {
		return nil, err
	}
	defer f.Close()
	content, err := io.ReadAll(io.LimitReader(f, maxFile+1))
	if len(content) > maxFile {
		return nil, fmt.Errorf("%s is longer than the maximum of %d MiB", f.Name(), maxFile>>20)
	}
	return content, err
}

// Decode returns the content of a text file as UTF-8, without a byte order mark.
// It also decodes UTF-16, in which Notepad and PowerShell can save files. The
// byte order marks are those of the Unicode Standard, section 23.8. UTF-16
// without a mark is recognized if the first character is in ASCII.
func Decode(content []byte) (string, error) {
	var order binary.ByteOrder
	switch {
	case bytes.HasPrefix(content, []byte{0xff, 0xfe}), len(content) > 1 && content[0] != 0 && content[1] == 0:
		order = binary.LittleEndian
	case bytes.HasPrefix(content, []byte{0xfe, 0xff}), len(content) > 1 && content[0] == 0 && content[1] != 0:
		order = binary.BigEndian
	}
	text := string(content)
	if order != nil {
		if len(content)%2 != 0 {
			return "", errNotText
		}
		units := make([]uint16, len(content)/2)
		for i := range units {
			units[i] = order.Uint16(content[2*i:])
		}
		text = string(utf16.Decode(units))
	}
	text = strings.TrimPrefix(text, "\ufeff")
	if !utf8.ValidString(text) || strings.ContainsAny(text, "\x00\ufffd") {
		return "", errNotText
	}
	return text, nil
}

// Lines splits a text at the line ends of all systems: LF, CRLF, CR, NEL and the
// separators of lines and paragraphs (Unicode Standard, section 5.8). A reader
// that misses one takes the following lines for a part of a comment.
func Lines(text string) []string { return strings.Split(toLF.Replace(text), "\n") }

var toLF = strings.NewReplacer("\r\n", "\n", "\r", "\n", "\u0085", "\n", "\u2028", "\n", "\u2029", "\n")
