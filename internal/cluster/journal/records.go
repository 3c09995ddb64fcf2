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
	// tailSize is the number of bytes by which a recordFile recognizes its
	// file. They usually include a mark or the checksum of a record.
	tailSize = 256
	// partSize is the size of the parts in which files are written and copied.
	// It bounds the memory, and the time for which a rewrite holds up changes.
	partSize = 1 << 20
)

// errIncomplete is returned by append if only rewrite can store the records.
var errIncomplete = errors.New("the file lacks earlier records")

// recordFile is a file of records. It is opened by its name for each write, and
// checked: it may have been removed, overwritten, replaced or mounted over.
// The next write then keeps a copy of the other file, and stores all records.
type recordFile struct {
	dir    dir
	name   string
	newest int // the highest version that it may have

	version  int
	base     base
	size     int64  // without the remains of an interrupted write
	tail     []byte // up to tailSize bytes before the offset size
	complete bool   // the file has all records that precede the next append
	durable  bool   // the file and its name are known to be durable
	failed   bool   // the latest write has failed
}

// load calls read for each record of the file, if there is one.
func (r *recordFile) load(read func(record []byte) error) error {
	file, err := r.dir.fs.Open(r.dir.join(r.name), os.O_RDONLY)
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
	version, err := checkBeginning(beginning, r.newest) // a foreign file may not fit into the memory
	if err != nil {
		return fmt.Errorf("%s: %w", r.dir.join(r.name), err)
	}
	content, err := readUpTo(file, math.MaxInt)
	if err != nil {
		return err
	}
	base, size, err := parse(content, read)
	if err != nil {
		return fmt.Errorf("%s: %w", r.dir.join(r.name), err)
	}
	r.version, r.base, r.complete = version, base, true
	r.advance(content[:size])
	return nil
}

// advance records that the file has grown by these bytes.
func (r *recordFile) advance(written []byte) {
	r.size += int64(len(written))
	r.tail = tailOf(slices.Concat(r.tail, tailOf(written)))
}

// tailOf returns the last tailSize bytes, or all if there are fewer.
func tailOf(b []byte) []byte { return b[max(0, len(b)-tailSize):] }

// append stores records. If it returns nil, they survive a power failure. After
// an error other than errIncomplete, it can be called again.
func (r *recordFile) append(records [][]byte) error {
	file, err := r.open()
	if err != nil {
		return err
	}
	defer file.Close() // Sync reports the errors
	if r.failed {
		if err := r.dir.checkRoom(markSize + framesSize(slices.Values(records))); err != nil {
			return err
		}
	}
	next := *r
	err = next.write(file, r.base.mark(r.size), records)
	if err == nil {
		err = file.Sync()
	}
	r.failed = err != nil
	if r.failed {
		_ = file.Truncate(r.size) // otherwise open does it
		return err
	}
	r.size, r.tail = next.size, next.tail
	return nil
}

// write writes head and the frames of records to the end of a file. It copies
// only one part of them at a time.
func (r *recordFile) write(file File, head []byte, records [][]byte) error {
	for part := range parts(slices.Values(records)) {
		frames := appendFrames(head, part...)
		if _, err := file.WriteAt(frames, r.size); err != nil {
			return err
		}
		r.advance(frames)
		head = frames[:0]
	}
	return nil
}

// open opens the file for append.
func (r *recordFile) open() (File, error) {
	if !r.complete {
		return nil, errIncomplete
	}
	file, err := r.dir.fs.Open(r.dir.join(r.name), os.O_RDWR)
	if errors.Is(err, fs.ErrNotExist) {
		err = errIncomplete
	} else if err == nil {
		err = r.prepare(file)
		if err != nil {
			_ = file.Close()
		}
	}
	r.complete = !errors.Is(err, errIncomplete)
	return file, err
}

// prepare removes the remains of an interrupted write. It makes the rest
// durable, as the next mark will say: the previous process may have been killed
// before it could do so.
func (r *recordFile) prepare(file File) error {
	own, foreign, err := r.examine(file)
	switch {
	case err != nil:
		return err
	case !own:
		return errIncomplete
	case foreign.Size() > 0:
		r.durable = false
		if err := r.keepUnlessZero(foreign); err != nil {
			return err
		}
		if err := file.Truncate(r.size); err != nil {
			return err
		}
	}
	if !r.durable {
		err = errors.Join(file.Sync(), r.dir.fs.SyncDir(r.dir.path))
		r.durable = err == nil
	}
	return err
}

// examine reports whether a file is the one that r has written. foreign is the
// part of its content that r has not written, or not completely.
func (r *recordFile) examine(file File) (own bool, foreign *io.SectionReader, err error) {
	tail := make([]byte, len(r.tail))
	n, err := file.ReadAt(tail, r.size-int64(len(tail)))
	if err != nil && !errors.Is(err, io.EOF) {
		return false, nil, err
	}
	own = bytes.Equal(tail[:n], r.tail)
	from := int64(0)
	if own {
		from = r.size
	}
	size, err := file.Size()
	return own, io.NewSectionReader(file, from, max(0, size-from)), err
}

// keepUnlessZero stores a copy of a part of the file, unless all its bytes are
// zero.
func (r *recordFile) keepUnlessZero(content *io.SectionReader) error {
	allZero := true
	err := eachPart(content, func(part []byte, _ int64) error {
		allZero = allZero && len(bytes.TrimLeft(part, "\x00")) == 0
		return nil
	})
	if err != nil || allZero {
		return err
	}
	return r.dir.keepCopy(r.name+".removed", content)
}

// keepForeign stores a copy of what r has not written into the file.
func (r *recordFile) keepForeign() error {
	file, err := r.dir.fs.Open(r.dir.join(r.name), os.O_RDONLY)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer file.Close()
	_, foreign, err := r.examine(file)
	if err != nil {
		return err
	}
	return r.keepUnlessZero(foreign)
}

// fileSize returns the size of a file that rewrite creates for these records.
func fileSize(all iter.Seq[[]byte]) int64 {
	return int64(len(header(Version))+emptyFrame) + framesSize(all)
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
// that must follow the others. After an error, r has either file.
func (r *recordFile) rewrite(version int, size int64, all iter.Seq[[]byte], changes func() ([][]byte, error)) error {
	next := recordFile{dir: r.dir, name: r.name, newest: r.newest, version: version, complete: true}
	err := r.dir.create(r.name, size, func(file File) error {
		if err := next.writeBase(file, all, changes); err != nil {
			return err
		}
		return r.keepForeign()
	})
	if err != nil {
		return err
	}
	*r = next
	err = r.dir.fs.SyncDir(r.dir.path)
	r.durable = err == nil
	return err
}

// writeBase writes the content of a new file: the first line, all records,
// those that changes has returned after each part, and the frame that ends the
// base.
func (r *recordFile) writeBase(file File, all iter.Seq[[]byte], changes func() ([][]byte, error)) error {
	head, later := header(r.version), [][]byte(nil)
	for records := range parts(all) {
		r.base.add(records...)
		before := r.size
		err := r.write(file, head, records)
		if err == nil && r.size-before >= partSize { // so that the last Sync does not hold up changes for long
			err = file.Sync()
		}
		if err == nil {
			records, err = changes()
		}
		if err != nil {
			return err
		}
		head = nil
		later = append(later, records...)
	}
	r.base.add(later...)
	err := r.write(file, nil, append(later, nil))
	r.base.size = r.size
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
			part = append(part, record)
			size += len(record)
		}
		yield(part)
	}
}
