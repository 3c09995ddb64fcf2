//go:build darwin || dragonfly || freebsd || illumos || linux || netbsd || openbsd

package journal

import (
	"errors"
	"os"
	"syscall"
)

func fullErrors() []syscall.Errno {
	return []syscall.Errno{syscall.ENOSPC, syscall.EDQUOT, syscall.EFBIG}
}

// Rename implements FS.
func (System) Rename(from, to string) error { return os.Rename(from, to) }

func syncDir(dir string) error {
	file, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer file.Close()
	err = file.Sync()
	if errors.Is(err, syscall.EINVAL) || errors.Is(err, syscall.EROFS) || errors.Is(err, syscall.EBADF) {
		return errors.ErrUnsupported // see fsync(2); some systems return EBADF for folders
	}
	return err
}

// Lock implements FS.
func (System) Lock(name string) (Lock, error) {
	file, err := os.OpenFile(name, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	if err := syscall.Flock(int(file.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		_ = file.Close()
		if errors.Is(err, syscall.EWOULDBLOCK) {
			return nil, ErrInUse
		}
		return nil, err
	}
	return flock{file}, nil
}

// flock is a file that is locked with flock(2).
type flock struct{ file *os.File }

// Held implements Lock.
func (l flock) Held() bool {
	locked, err := l.file.Stat()
	named, nameErr := os.Stat(l.file.Name())
	return err == nil && nameErr == nil && os.SameFile(locked, named)
}

// Unlock implements Lock. Closing the file is not enough: between fork and
// exec, a child process has it open as well.
func (l flock) Unlock() {
	_ = syscall.Flock(int(l.file.Fd()), syscall.LOCK_UN)
	_ = l.file.Close()
}
