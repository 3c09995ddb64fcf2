// Package journal stores records in a file, so that they survive the end of the
// process. The caller holds all current records in memory. It appends changes,
// and from time to time it writes all records to a new file that replaces the
// old one.
//
// An embedded database such as bbolt has no advantage here, because the records
// are in memory anyway. A write takes as long as here: one fsync. bbolt adds 0.7 MB
// and a module to each program, and does not detect changed bytes in its pages.
//
// # Format
//
// The file "data" begins with the line "memberlist data 1", in which 1 is the
// version of the format. Then frames follow, each with a record:
//
//	length of the record            4 bytes
//	CRC-32C of these 4 bytes        4 bytes
//	CRC-32C of the record           4 bytes
//	record
//	the byte 1
//
// All numbers are in little-endian order. A frame without a record marks the end
// of the records that were written when the file was created. All other frames
// were appended later.
//
// If the process or the computer stops during a write, the last appended frame
// ends early, or its end is zero. Open removes such a frame. Any other deviation
// is an error. This includes a last write of which the beginning or the middle is
// missing, as some file systems leave it after a power failure: it cannot be
// distinguished from damage to older frames.
package journal

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"iter"
	"os"
	"path/filepath"
)

const (
	// Version is the version of the format that this package writes.
	Version = 1

	headerSize = 12 // of a frame
	endMark    = 1  // last byte of a frame
	// minGrowth is the number of appended bytes below which Grown returns
	// false.
	minGrowth = 1 << 20
)

var (
	// ErrDamaged is returned for a file that was changed or shortened.
	ErrDamaged = errors.New("the file is damaged")
	// ErrNewer is returned for a file that a newer version has written.
	ErrNewer = errors.New("the file was written by a newer version")
	// ErrInUse is returned if another process uses the folder.
	ErrInUse = errors.New("the folder is in use by another process")
)

// Journal is the file in a folder. It is not safe for concurrent use.
type Journal struct {
	dir  string
	lock *os.File
	file *os.File // nil until the first call of Rewrite, and after an error
	base int64    // size of the file after the latest Rewrite
	size int64
}

// Open opens the journal in a folder, and creates the folder if necessary. It
// calls read for each record. After an error the file is unchanged. The journal
// must be closed after use. Until then, no other process can open it.
func Open(dir string, read func(record []byte) error) (*Journal, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	lock, err := lockFile(filepath.Join(dir, "lock"))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", dir, err)
	}
	j := &Journal{dir: dir, lock: lock}
	if err := j.load(read); err != nil {
		_ = lock.Close()
		return nil, fmt.Errorf("%s: %w", j.path(), err)
	}
	return j, nil
}

func (j *Journal) path() string { return filepath.Join(j.dir, "data") }

// load reads the file, if there is one, and prepares it for Append.
func (j *Journal) load(read func([]byte) error) error {
	content, err := os.ReadFile(j.path())
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	base, size, err := parse(content, read)
	if err != nil {
		return err
	}
	j.base, j.size = int64(base), int64(size)
	return j.reopen()
}

// reopen opens the file to append at the offset j.size. It removes an unfinished
// frame after this offset. O_APPEND is not used: on Windows, a file that is opened
// with it cannot be truncated.
func (j *Journal) reopen() error {
	file, err := os.OpenFile(j.path(), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	if err = file.Truncate(j.size); err == nil {
		_, err = file.Seek(j.size, io.SeekStart)
	}
	if err != nil {
		_ = file.Close()
		return err
	}
	j.file = file
	return nil
}

// CanAppend reports whether Append can be called. Otherwise call Rewrite: there is
// no file yet, or Append has failed.
func (j *Journal) CanAppend() bool { return j.file != nil }

// Append stores records. When it returns nil, they survive a crash of the
// computer. It returns an error if the file was removed: the system would still
// accept writes, but nobody could read them.
func (j *Journal) Append(records ...[]byte) error {
	frames := appendFrames(nil, records...)
	_, err := os.Stat(j.path())
	if err == nil {
		err = writeAndSync(j.file, frames)
	}
	if err != nil {
		_ = j.file.Close()
		j.file = nil
		return err
	}
	j.size += int64(len(frames))
	return nil
}

// Grown reports whether Rewrite should be called to shorten the file, because
// most of its records were appended.
func (j *Journal) Grown() bool { return j.size > 2*j.base+minGrowth }

// Rewrite replaces the file by one that contains only the given records. If it
// fails, the previous file remains. Each time a part of the file is written, it
// calls changes, which returns records with later changes. They are stored in
// both files, so that no change waits until Rewrite has ended.
func (j *Journal) Rewrite(all iter.Seq[[]byte], changes func() [][]byte) error {
	name := j.path() + ".new"
	file, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	base, size, err := j.writeAll(file, all, changes)
	if err = errors.Join(err, file.Close()); err != nil {
		_ = os.Remove(name)
		return err
	}
	if j.file != nil {
		_ = j.file.Close() // Windows does not replace an open file
		j.file = nil
	}
	if err := os.Rename(name, j.path()); err != nil {
		return err
	}
	syncDir(j.dir)
	j.base, j.size = base, size
	return j.reopen()
}

// writeAll writes the new file for Rewrite. It returns the sizes of the file
// without and with the changes.
func (j *Journal) writeAll(file *os.File, all iter.Seq[[]byte], changes func() [][]byte) (base, size int64, err error) {
	if _, err := file.Write(header(Version)); err != nil {
		return 0, 0, err
	}
	var later [][]byte
	for record := range all {
		if err := writeAndSync(file, appendFrames(nil, record)); err != nil {
			return 0, 0, err
		}
		if new := changes(); len(new) > 0 {
			later = append(later, new...)
			if j.file != nil {
				_ = j.Append(new...) // after an error, the new file has the changes
			}
		}
	}
	if err := writeAndSync(file, appendFrames(nil, nil)); err != nil {
		return 0, 0, err
	}
	if base, err = file.Seek(0, 1); err != nil || len(later) == 0 {
		return base, base, err
	}
	err = writeAndSync(file, appendFrames(nil, later...))
	size, _ = file.Seek(0, 1)
	return base, size, err
}

// Close closes the journal, so that another process can open it.
func (j *Journal) Close() error {
	var err error
	if j.file != nil {
		err = j.file.Close()
	}
	return errors.Join(err, j.lock.Close())
}

func writeAndSync(file *os.File, b []byte) error {
	if _, err := file.Write(b); err != nil {
		return err
	}
	return file.Sync()
}

// syncDir makes a rename in a folder survive a crash of the computer. Some file
// systems do not support this. Then the old file may return after a crash.
func syncDir(dir string) {
	if d, err := os.Open(dir); err == nil {
		_ = d.Sync()
		_ = d.Close()
	}
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// appendFrames appends a frame for each record.
func appendFrames(b []byte, records ...[]byte) []byte {
	for _, r := range records {
		length := binary.LittleEndian.AppendUint32(nil, uint32(len(r)))
		b = append(b, length...)
		b = binary.LittleEndian.AppendUint32(b, crc32.Checksum(length, castagnoli))
		b = binary.LittleEndian.AppendUint32(b, crc32.Checksum(r, castagnoli))
		b = append(append(b, r...), endMark)
	}
	return b
}
