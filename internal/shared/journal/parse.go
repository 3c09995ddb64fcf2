package journal

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"strconv"
	"strings"
)

// headerText precedes the version in the first line of the file.
const headerText = "memberlist data "

// header returns the first line of a file.
func header(version int) []byte { return fmt.Appendf(nil, "%s%d\n", headerText, version) }

// parse reads the content of a file and calls read for each record. base is the
// size of the part that was written when the file was created. size is the size
// without an unfinished frame at the end.
func parse(content []byte, read func(record []byte) error) (base, size int, err error) {
	offset, err := parseHeader(content)
	if err != nil {
		return 0, 0, err
	}
	for offset < len(content) {
		record, state := nextFrame(content[offset:])
		if state == unfinished && base > 0 {
			return base, offset, nil
		}
		if state != complete {
			return 0, 0, fmt.Errorf("%w at offset %d", ErrDamaged, offset)
		}
		if len(record) > 0 {
			if err := read(record); err != nil {
				return 0, 0, fmt.Errorf("%w at offset %d: %w", ErrDamaged, offset, err)
			}
		}
		offset += headerSize + len(record) + 1
		if len(record) == 0 && base == 0 {
			base = offset
		}
	}
	if base == 0 {
		return 0, 0, fmt.Errorf("%w: its end is missing", ErrDamaged)
	}
	return base, offset, nil
}

// parseHeader returns the length of the first line.
func parseHeader(content []byte) (int, error) {
	line, _, found := bytes.Cut(content[:min(len(content), 64)], []byte("\n"))
	number, known := strings.CutPrefix(string(line), headerText)
	version, err := strconv.Atoi(number)
	switch {
	case !found || !known || err != nil || version < 1:
		return 0, fmt.Errorf("%w: it does not begin with %q and a version", ErrDamaged, headerText)
	case version > Version:
		return 0, fmt.Errorf("%w: its format is %d, and this version reads up to %d", ErrNewer, version, Version)
	}
	return len(line) + 1, nil
}

// frameState is the result of nextFrame.
type frameState int

const (
	complete   frameState = iota
	unfinished            // a write was interrupted
	damaged
)

// nextFrame returns the record in the first frame of b, which is the rest of the
// file. The end mark shows whether zeros at the end belong to a record or replace
// data that was not written.
func nextFrame(b []byte) (record []byte, state frameState) {
	written := len(bytes.TrimRight(b, "\x00"))
	if written < headerSize && (len(b) < headerSize || !validLength(b)) {
		return nil, unfinished
	}
	if !validLength(b) {
		return nil, damaged
	}
	end := headerSize + int(binary.LittleEndian.Uint32(b))
	if len(b) <= end {
		return nil, unfinished
	}
	record = b[headerSize:end]
	switch {
	case crc32.Checksum(record, castagnoli) == binary.LittleEndian.Uint32(b[8:]):
		return record, complete
	case written <= end:
		return nil, unfinished
	}
	return nil, damaged
}

// validLength reports whether the length in the header of a frame is intact.
func validLength(b []byte) bool {
	return crc32.Checksum(b[:4], castagnoli) == binary.LittleEndian.Uint32(b[4:])
}
