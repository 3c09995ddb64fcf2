package journal

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"math"
	"os"
	"slices"
)

const (
	// endSize is the number of bytes by which a journal recognizes its file.
	endSize = 256
	// partSize is the size of the parts in which records are written.
	partSize = 1 << 20
)

// errIncomplete is returned by append if only rewrite can store the records.
var errIncomplete = errors.New("the file lacks earlier records")

// journal is a file of records. It is opened by its name for each write, and
// checked: it may have been removed, overwritten, replaced or mounted over.
type journal struct {
	dir  dir
	name string

	base     base
	size     int64  // without the remains of an interrupted write
	end      []byte // up to endSize bytes before the offset size
	complete bool   // the file has all records that precede the next append
	durable  bool   // the file and its name are known to be durable
	failed   bool   // the latest write has failed
}

// load calls read for each record of the file, if there is one.
func (j *journal) load(read func(record []byte) error) error {
	file, err := j.dir.fs.Open(j.dir.join(j.name), os.O_RDONLY)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer file.Close()
	beginning, err := readUpTo(file, beginningSize)
	if err != nil {
		return err
	}
	if err := checkBeginning(beginning); err != nil { // a foreign file may not fit into the memory
		return fmt.Errorf("%s: %w", j.dir.join(j.name), err)
	}
	content, err := readUpTo(file, math.MaxInt)
	if err != nil {
		return err
	}
	base, size, err := parse(content, read)
	if err != nil {
		return fmt.Errorf("%s: %w", j.dir.join(j.name), err)
	}
	j.base, j.complete = base, true
	j.advance(content[:size])
	return nil
}

// advance records that the file has grown by these bytes.
func (j *journal) advance(written []byte) {
	j.size += int64(len(written))
	end := slices.Concat(j.end, written[max(0, len(written)-endSize):])
	j.end = end[max(0, len(end)-endSize):]
}

// append stores records. If it returns nil, they survive a power failure. After
// an error other than errIncomplete, it can be called again.
func (j *journal) append(records [][]byte) error {
	file, err := j.open()
	if err != nil {
		return err
	}
	defer file.Close() // Sync reports the errors
	if j.failed {
		if err := j.dir.checkRoom(markSize + framesSize(slices.Values(records))); err != nil {
			return err
		}
	}
	next := *j
	if err = next.write(file, j.base.mark(j.size), records); err == nil {
		err = file.Sync()
	}
	j.failed = err != nil
	if j.failed {
		_ = file.Truncate(j.size) // otherwise open does it
		return err
	}
	j.size, j.end = next.size, next.end
	return nil
}

// write writes head and the frames of records to the end of a file. It copies only
// one part of them at a time.
func (j *journal) write(file File, head []byte, records [][]byte) error {
	for part := range parts(slices.Values(records)) {
		frames := appendFrames(head, part...)
		if _, err := file.WriteAt(frames, j.size); err != nil {
			return err
		}
		j.advance(frames)
		head = frames[:0]
	}
	return nil
}

// open opens the file for append.
func (j *journal) open() (File, error) {
	if !j.complete {
		return nil, errIncomplete
	}
	file, err := j.dir.fs.Open(j.dir.join(j.name), os.O_RDWR)
	if errors.Is(err, fs.ErrNotExist) {
		err = errIncomplete
	} else if err == nil {
		if err = j.prepare(file); err != nil {
			_ = file.Close()
		}
	}
	j.complete = !errors.Is(err, errIncomplete)
	return file, err
}

// prepare removes the remains of an interrupted write. It makes the rest
// durable, as the next mark will say: the previous process may have been killed
// before it could do so.
func (j *journal) prepare(file File) error {
	own, other, err := j.examine(file)
	switch {
	case err != nil:
		return err
	case !own:
		return errIncomplete
	case other.Size() > 0:
		j.durable = false
		if err := j.keep(other); err != nil {
			return err
		}
		if err := file.Truncate(j.size); err != nil {
			return err
		}
	}
	if !j.durable {
		err = errors.Join(file.Sync(), j.dir.fs.SyncDir(j.dir.path))
		j.durable = err == nil
	}
	return err
}

// examine reports whether a file is that of this journal. other is the part of
// its content that this journal has not written, or not completely.
func (j *journal) examine(file File) (own bool, other *io.SectionReader, err error) {
	end := make([]byte, len(j.end))
	n, err := file.ReadAt(end, j.size-int64(len(end)))
	if err != nil && !errors.Is(err, io.EOF) {
		return false, nil, err
	}
	own = bytes.Equal(end[:n], j.end)
	from := int64(0)
	if own {
		from = j.size
	}
	size, err := file.Size()
	return own, io.NewSectionReader(file, from, max(0, size-from)), err
}

// keep stores a copy of a part of the file, unless all its bytes are zero.
func (j *journal) keep(content *io.SectionReader) error {
	allZero := true
	err := eachPart(content, func(part []byte, _ int64) error {
		allZero = allZero && len(bytes.TrimLeft(part, "\x00")) == 0
		return nil
	})
	if err != nil || allZero {
		return err
	}
	return j.dir.keep(j.name+".removed", content)
}

// keepOther stores a copy of what this journal has not written into the file.
func (j *journal) keepOther() error {
	file, err := j.dir.fs.Open(j.dir.join(j.name), os.O_RDONLY)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer file.Close()
	_, other, err := j.examine(file)
	if err != nil {
		return err
	}
	return j.keep(other)
}

// fileSize returns the size of a file that rewrite creates for these records.
func fileSize(all iter.Seq[[]byte]) int64 {
	return int64(len(header())+emptyFrame) + framesSize(all)
}

// framesSize returns the size of the frames of records.
func framesSize(records iter.Seq[[]byte]) (size int64) {
	for record := range records {
		size += int64(emptyFrame + len(record))
	}
	return size
}

// rewrite replaces the file by one of about this size with the given records.
// After each part it calls changes, which may call append, and returns records
// that must follow the others. After an error, the journal has either file.
func (j *journal) rewrite(size int64, all iter.Seq[[]byte], changes func() ([][]byte, error)) error {
	next := journal{dir: j.dir, name: j.name, complete: true}
	err := j.dir.create(j.name, size, func(file File) error {
		if err := next.writeBase(file, all, changes); err != nil {
			return err
		}
		return j.keepOther()
	})
	if err != nil {
		return err
	}
	*j = next
	err = j.dir.fs.SyncDir(j.dir.path)
	j.durable = err == nil
	return err
}

// writeBase writes the content of a new file; see rewrite.
func (j *journal) writeBase(file File, all iter.Seq[[]byte], changes func() ([][]byte, error)) error {
	head, later := header(), [][]byte(nil)
	for records := range parts(all) {
		j.base.add(records...)
		before := j.size
		err := j.write(file, head, records)
		if err == nil && j.size-before >= partSize { // so that the last Sync does not hold up changes for long
			err = file.Sync()
		}
		if err == nil {
			records, err = changes()
		}
		if err != nil {
			return err
		}
		head, later = nil, append(later, records...)
	}
	j.base.add(later...)
	err := j.write(file, nil, append(later, nil))
	j.base.size = j.size
	return err
}

// parts divides records into at least one part. All but the last have partSize.
func parts(all iter.Seq[[]byte]) iter.Seq[[][]byte] {
	return func(yield func([][]byte) bool) {
		part, size := [][]byte(nil), 0
		for record := range all {
			if size >= partSize {
				if !yield(part) {
					return
				}
				part, size = nil, 0
			}
			part, size = append(part, record), size+len(record)
		}
		yield(part)
	}
}
