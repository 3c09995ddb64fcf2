package journal

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"syscall"
)

// errNoRoom is returned instead of a write that cannot succeed.
var errNoRoom = fmt.Errorf("%w", syscall.ENOSPC)

// dir is a folder in which files appear complete or not at all.
type dir struct {
	fs   FS
	path string
	kept func(path string) // is called for each file that keepCopy creates
}

func (d dir) join(name string) string { return filepath.Join(d.path, name) }

// makeDir creates a folder and its parents, and makes their names durable: also
// of those that exist, which a killed process may just have created.
func makeDir(files FS, path string) error {
	parent := filepath.Dir(path)
	if parent == path {
		return nil
	}
	if err := makeDir(files, parent); err != nil {
		return err
	}
	if err := files.Mkdir(path); err != nil {
		return err
	}
	return files.SyncDir(parent)
}

// checkRoom returns an error if a write of this size would fill the disk, which
// other programs may need as well.
func (d dir) checkRoom(size int64) error {
	if free := d.fs.Free(d.path); size > free {
		return fmt.Errorf("%s: %w: %d bytes are needed, and %d are free", d.path, errNoRoom, size, free)
	}
	return nil
}

// create creates or replaces a file of about this size, with the content that
// fill writes. After an error, the previous file remains. The caller must call
// SyncDir.
func (d dir) create(name string, size int64, fill func(File) error) (err error) {
	temporary := d.join(name + ".new")
	defer func() {
		if err != nil {
			_ = d.fs.Remove(temporary)
		}
	}()
	if err := d.checkRoom(size); err != nil {
		return err
	}
	file, err := d.fs.Open(temporary, os.O_WRONLY|os.O_CREATE|os.O_TRUNC)
	if err != nil {
		return err
	}
	err = fill(file)
	if err == nil {
		err = file.Sync()
	}
	if err := errors.Join(err, file.Close()); err != nil {
		return err
	}
	return d.fs.Rename(temporary, d.join(name))
}

// copy is like create, for a content that exists already.
func (d dir) copy(name string, content *io.SectionReader) error {
	return d.create(name, content.Size(), func(file File) error {
		return eachPart(content, func(part []byte, offset int64) error {
			_, err := file.WriteAt(part, offset)
			return err
		})
	})
}

// keepCopy stores a copy of something that is about to be removed. The name of
// the copy ends with a hash of the content, so that another attempt adds no
// file.
func (d dir) keepCopy(prefix string, content *io.SectionReader) error {
	hash := sha256.New()
	err := eachPart(content, func(part []byte, _ int64) error {
		_, err := hash.Write(part)
		return err
	})
	if err != nil {
		return err
	}
	const hashBytes = 8 // enough to tell the few copies in a folder apart
	name := fmt.Sprintf("%s-%x", prefix, hash.Sum(nil)[:hashBytes])
	if !d.has(name) {
		if err := d.copy(name, content); err != nil {
			return err
		}
		d.kept(d.join(name))
	}
	return d.fs.SyncDir(d.path)
}

// has reports whether a file exists and can be read.
func (d dir) has(name string) bool {
	file, err := d.fs.Open(d.join(name), os.O_RDONLY)
	if err == nil {
		_ = file.Close()
	}
	return err == nil
}

// readUpTo returns the content of a file, but at most limit bytes.
func readUpTo(file File, limit int) ([]byte, error) {
	size, err := file.Size()
	if err != nil || size == 0 {
		return nil, err
	}
	content := make([]byte, min(size, int64(limit)))
	if n, err := file.ReadAt(content, 0); n < len(content) {
		return nil, err
	}
	return content, nil
}

// eachPart calls f for the parts of a content, which may not fit into the
// memory as a whole. A part is valid only during the call.
func eachPart(content *io.SectionReader, f func(part []byte, offset int64) error) error {
	buffer := make([]byte, min(content.Size(), partSize))
	for offset := int64(0); offset < content.Size(); offset += partSize {
		part := buffer[:min(content.Size()-offset, partSize)]
		if n, err := content.ReadAt(part, offset); n < len(part) {
			return err
		}
		if err := f(part, offset); err != nil {
			return err
		}
	}
	return nil
}

// inMemory returns bytes as a content for keepCopy and copy.
func inMemory(b []byte) *io.SectionReader {
	return io.NewSectionReader(bytes.NewReader(b), 0, int64(len(b)))
}
