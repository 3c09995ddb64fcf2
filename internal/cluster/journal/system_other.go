//go:build !(darwin || dragonfly || freebsd || illumos || linux || netbsd || openbsd || windows)

package journal

import (
	"errors"
	"os"
	"syscall"
)

func fullErrors() []syscall.Errno {
	return []syscall.Errno{syscall.ENOSPC}
}

// Rename implements FS.
func (System) Rename(from, to string) error { return os.Rename(from, to) }

func syncDir(string) error { return errors.ErrUnsupported }

// Lock implements FS. It returns an error, because this system has no lock that
// ends with the process.
func (System) Lock(string) (Lock, error) {
	return nil, errors.New("data cannot be stored on this operating system")
}
