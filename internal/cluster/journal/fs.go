package journal

import (
	"errors"
	"io"
	"io/fs"
	"math"
	"os"
	"slices"
	"syscall"
)

// ErrInUse is returned if another process uses the folder.
var ErrInUse = errors.New("the folder is in use by another process")

// IsFull reports whether an error says that there is no room: on the disk, in a
// quota, or below the limit for the size of a file.
func IsFull(err error) bool {
	var errno syscall.Errno
	return errors.As(err, &errno) && slices.Contains(fullErrors(), errno)
}

// FS has all operations that this package needs from a file system, so that
// tests can make each of them fail, block, or be the last before a crash.
type FS interface {
	// Open opens a file with the flags of os.OpenFile.
	Open(name string, flag int) (File, error)
	// Rename replaces the file to by the file from, in one step.
	Rename(from, to string) error
	// Remove removes a file.
	Remove(name string) error
	// Mkdir creates a folder in an existing one, unless it exists.
	Mkdir(dir string) error
	// SyncDir makes the names in a folder durable.
	SyncDir(dir string) error
	// Free returns the free space for a folder in bytes, or math.MaxInt64 if
	// it is unknown.
	Free(dir string) int64
	// Lock creates a file if necessary, and locks it until Unlock is called or
	// the process ends. It returns ErrInUse if the file is locked already.
	Lock(name string) (Lock, error)
}

// File is an open file.
type File interface {
	io.ReaderAt
	io.WriterAt
	io.Closer
	// Size returns the size of the file.
	Size() (int64, error)
	// Truncate shortens the file.
	Truncate(size int64) error
	// Sync makes the content of the file durable.
	Sync() error
}

// Lock is the lock of a file.
type Lock interface {
	// Held reports whether the locked file still has its name.
	Held() bool
	// Unlock releases the lock.
	Unlock()
}

// System is the FS of the operating system. Only the owner can read its files.
type System struct{}

// unknownSpace is the result of FS.Free if the file system does not tell it.
const unknownSpace = math.MaxInt64

// Open implements FS.
func (System) Open(name string, flag int) (File, error) {
	file, err := os.OpenFile(name, flag, 0o600)
	if err != nil {
		return nil, err
	}
	return systemFile{file}, nil
}

// Remove implements FS.
func (System) Remove(name string) error { return os.Remove(name) }

// Mkdir implements FS.
func (System) Mkdir(dir string) error {
	err := os.Mkdir(dir, 0o700)
	if info, statErr := os.Stat(dir); statErr == nil && info.IsDir() {
		return nil
	}
	return err
}

// SyncDir implements FS. It does nothing if the file system has no such
// operation, or if the process may not open the folder: that is common for the
// parent of its own folder.
func (System) SyncDir(dir string) error {
	err := syncDir(dir)
	if errors.Is(err, errors.ErrUnsupported) || errors.Is(err, fs.ErrPermission) {
		return nil
	}
	return err
}

type systemFile struct{ *os.File }

// Size implements File.
func (f systemFile) Size() (int64, error) {
	info, err := f.Stat()
	if err != nil {
		return 0, err
	}
	return info.Size(), nil
}
