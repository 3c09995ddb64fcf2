package journal

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"strconv"
	"strings"
)

// A file begins with the line "memberlist data 1", in which 1 is the version of
// the format. Then frames follow. Numbers are in little-endian order.
//
//	length of the record       4 bytes
//	CRC-32C of these 4 bytes   4 bytes
//	CRC-32C of the record      4 bytes
//	record
//	tag                        1 byte
//
// The first frame without a record ends the base: the part that was durable
// before the file got its name. Later frames were appended.
//
// Each appended write begins with a mark, which says that everything before it
// is durable. A mark consists of four frames without a record. Their tags are
// the CRC-32C of the records of the base, followed by the offset of the mark in
// 8 bytes. So a mark is valid only at its place in its file, and not in a block
// that has once belonged to another file.
//
// A power failure can leave any bytes in the place of the last write. So an
// invalid frame ends the file, unless it is in the base or a later write
// follows. Then the file is damaged.
//
// Close appends an empty write, so that damage to the last records is not taken
// for a power failure.
//
// The only format of data is 1. cluster/testdata has samples of stored data: data-1, and
// the directories folder-COMMIT and voters-COMMIT, which also have the other files.
//
// The oldest stored data has frames with tagUnmarked, and no marks. Each of those
// frames counts as a write, so a torn last write can be an error.
const (
	// Version is the version of the format that this package writes.
	Version = 1
	// FloorsVersion replaces it in the file of the names while the records need a reader
	// that knows their floors. The format is the same, but older releases refuse the
	// folder. That file is small, so its version can change before the next write.
	FloorsVersion = 2

	headerText    = "memberlist data "      // precedes the version
	maxHeader     = 64                      // bytes of the first line; leaves room for any version
	beginningSize = maxHeader + frameHeader // what checkBeginning needs

	frameHeader = 12              // bytes before the record
	emptyFrame  = frameHeader + 1 // size of a frame without a record
	markSize    = crc32.Size * emptyFrame

	tagUnmarked = 1 // of a frame that no mark follows; it is only read
	tagMarked   = 2 // of a frame in the base, or in a write with a mark
)

var (
	// ErrDamaged is returned for a file that was changed or shortened.
	ErrDamaged = errors.New("the file is damaged")
	// ErrNewer is returned for a file that a newer version has written.
	ErrNewer = errors.New("the file was written by a newer version")
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// header returns the first line of a file.
func header(version int) []byte { return fmt.Appendf(nil, "%s%d\n", headerText, version) }

// appendFrames appends a frame for each record.
func appendFrames(b []byte, records ...[]byte) []byte {
	for _, record := range records {
		b = binary.LittleEndian.AppendUint32(b, uint32(len(record)))
		b = binary.LittleEndian.AppendUint32(b, crc32.Checksum(b[len(b)-4:], castagnoli))
		b = binary.LittleEndian.AppendUint32(b, crc32.Checksum(record, castagnoli))
		b = append(append(b, record...), tagMarked)
	}
	return b
}

// frame is an intact frame.
type frame struct {
	record []byte
	tag    byte
}

func (f frame) size() int { return emptyFrame + len(f.record) }

// readFrame returns the frame at the beginning of b, if it is intact.
func readFrame(b []byte) (f frame, intact bool) {
	if len(b) < emptyFrame {
		return f, false
	}
	length := binary.LittleEndian.Uint32(b)
	if uint64(length) > uint64(len(b)-emptyFrame) || !hasIntactLength(b) {
		return f, false
	}
	f = frame{record: b[frameHeader:][:length], tag: b[frameHeader+int(length)]}
	return f, crc32.Checksum(f.record, castagnoli) == binary.LittleEndian.Uint32(b[8:])
}

// hasIntactLength reports whether b begins with the length of a frame and its
// checksum.
func hasIntactLength(b []byte) bool {
	return len(b) >= frameHeader && crc32.Checksum(b[:4], castagnoli) == binary.LittleEndian.Uint32(b[4:])
}

// base describes the base of a file.
type base struct {
	size int64
	sum  uint32 // CRC-32C of its records
}

// add adds records to the sum.
func (b *base) add(records ...[]byte) {
	for _, record := range records {
		b.sum = crc32.Update(b.sum, castagnoli, record)
	}
}

// mark returns the mark for a write that begins at an offset.
func (b base) mark(offset int64) []byte {
	sum := crc32.Update(b.sum, castagnoli, binary.LittleEndian.AppendUint64(nil, uint64(offset)))
	mark := make([]byte, 0, markSize)
	for _, tag := range binary.LittleEndian.AppendUint32(nil, sum) {
		mark = appendFrames(mark, nil)
		mark[len(mark)-1] = tag
	}
	return mark
}

// hasMark reports whether a write begins at an offset of a file.
func (b base) hasMark(content []byte, offset int) bool {
	return bytes.HasPrefix(content[offset:], b.mark(int64(offset)))
}

// parse calls read for each record of a file. size is the size of the file
// without the remains of an interrupted write.
func parse(content []byte, read func(record []byte) error) (b base, size int, err error) {
	size, err = parseBase(content, func(record []byte) error {
		b.add(record)
		return read(record)
	})
	if err != nil {
		return b, 0, err
	}
	b.size = int64(size)
	for marked := false; ; {
		f, intact := readFrame(content[size:])
		lacksMark := len(f.record) > 0 && f.tag == tagMarked && !marked
		switch {
		case !intact, lacksMark:
			if b.hasLaterWrite(content, size) {
				return b, 0, fmt.Errorf("%w at offset %d", ErrDamaged, size)
			}
			return b, size, nil
		case len(f.record) > 0:
			if err := read(f.record); err != nil {
				return b, 0, fmt.Errorf("%w at offset %d: %w", ErrDamaged, size, err)
			}
			size += f.size()
		case b.hasMark(content, size):
			marked = true
			size += markSize
		default: // a part of a mark, or the mark of another file
			marked = false
			size += emptyFrame
		}
	}
}

// parseBase calls read for each record of the base, and returns its size.
func parseBase(content []byte, read func(record []byte) error) (size int, err error) {
	size, _, err = parseHeader(content, FloorsVersion)
	if err != nil {
		return 0, err
	}
	for {
		f, intact := readFrame(content[size:])
		if !intact {
			return 0, fmt.Errorf("%w at offset %d", ErrDamaged, size)
		}
		if len(f.record) == 0 {
			return size + emptyFrame, nil
		}
		if err := read(f.record); err != nil {
			return 0, fmt.Errorf("%w at offset %d: %w", ErrDamaged, size, err)
		}
		size += f.size()
	}
}

// checkBeginning returns the version of a file, which must be at most newest. It returns
// the error of parse if the first beginningSize bytes show it.
func checkBeginning(beginning []byte, newest int) (version int, err error) {
	size, version, err := parseHeader(beginning, newest)
	if err == nil && !hasIntactLength(beginning[size:]) {
		return 0, fmt.Errorf("%w at offset %d", ErrDamaged, size)
	}
	return version, err
}

// parseHeader returns the length of the first line, and the version in it.
func parseHeader(content []byte, newest int) (size, version int, err error) {
	line, _, found := bytes.Cut(content[:min(len(content), maxHeader)], []byte("\n"))
	number, known := strings.CutPrefix(string(line), headerText)
	version, err = strconv.Atoi(number)
	switch {
	case !found || !known || err != nil || version < 1:
		return 0, 0, fmt.Errorf("%w: it does not begin with %q and a version", ErrDamaged, headerText)
	case version > newest:
		return 0, 0, fmt.Errorf("%w: its format is %d, and this version reads up to %d", ErrNewer, version, newest)
	}
	return len(line) + 1, version, nil
}

// hasLaterWrite reports whether a write begins after an offset of a file.
func (b base) hasLaterWrite(content []byte, offset int) bool {
	for end := len(bytes.TrimRight(content, "\x00")); offset < end; {
		switch f, intact := readFrame(content[offset:]); {
		case !intact:
			offset++
		case len(f.record) == 0 && b.hasMark(content, offset):
			return true
		case len(f.record) > 0 && f.tag == tagUnmarked: // each such frame is a write
			return true
		default:
			offset += f.size()
		}
	}
	return false
}
