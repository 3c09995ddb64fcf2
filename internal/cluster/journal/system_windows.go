package journal

import (
	"errors"
	"os"
	"syscall"

	"golang.org/x/sys/windows"
)

func fullErrors() []syscall.Errno {
	return []syscall.Errno{syscall.ENOSPC, windows.ERROR_DISK_FULL, windows.ERROR_HANDLE_DISK_FULL, windows.ERROR_DISK_QUOTA_EXCEEDED}
}

// Rename implements FS. Unlike os.Rename, it returns when the change is
// durable.
func (System) Rename(from, to string) error {
	fromPath, fromErr := windows.UTF16PtrFromString(from)
	toPath, toErr := windows.UTF16PtrFromString(to)
	err := errors.Join(fromErr, toErr)
	if err == nil {
		err = windows.MoveFileEx(fromPath, toPath, windows.MOVEFILE_REPLACE_EXISTING|windows.MOVEFILE_WRITE_THROUGH)
	}
	if err != nil {
		return &os.LinkError{Op: "rename", Old: from, New: to, Err: err}
	}
	return nil
}

// syncDir opens the folder for writing, which FlushFileBuffers requires.
func syncDir(dir string) error {
	const shared = windows.FILE_SHARE_READ | windows.FILE_SHARE_WRITE | windows.FILE_SHARE_DELETE
	file, err := createFile(dir, shared, windows.OPEN_EXISTING, windows.FILE_FLAG_BACKUP_SEMANTICS)
	if err == nil {
		defer file.Close()
		err = file.Sync()
	}
	for _, refusal := range []error{windows.ERROR_INVALID_FUNCTION, windows.ERROR_INVALID_PARAMETER, windows.ERROR_SHARING_VIOLATION} {
		if errors.Is(err, refusal) {
			return errors.ErrUnsupported
		}
	}
	return err
}

// Free implements FS.
func (System) Free(dir string) int64 {
	var free uint64
	path, err := windows.UTF16PtrFromString(dir)
	if err != nil || windows.GetDiskFreeSpaceEx(path, &free, nil, nil) != nil {
		return unknownSpace
	}
	return int64(min(free, unknownSpace))
}

// Lock implements FS.
func (System) Lock(name string) (Lock, error) {
	const notShared = 0
	file, err := createFile(name, notShared, windows.OPEN_ALWAYS, windows.FILE_ATTRIBUTE_NORMAL)
	if errors.Is(err, windows.ERROR_SHARING_VIOLATION) {
		return nil, ErrInUse
	}
	if err != nil {
		return nil, err
	}
	return exclusive{file}, nil
}

// exclusive is a file that no other process can open.
type exclusive struct{ file *os.File }

// Held implements Lock. Such a file cannot be removed or renamed.
func (exclusive) Held() bool { return true }

// Unlock implements Lock.
func (l exclusive) Unlock() { _ = l.file.Close() }

// createFile opens a file or folder for reading and writing.
func createFile(name string, share, disposition, flags uint32) (*os.File, error) {
	path, err := windows.UTF16PtrFromString(name)
	if err != nil {
		return nil, err
	}
	handle, err := windows.CreateFile(path, windows.GENERIC_READ|windows.GENERIC_WRITE, share, nil, disposition, flags, 0)
	if err != nil {
		return nil, &os.PathError{Op: "open", Path: name, Err: err}
	}
	return os.NewFile(uintptr(handle), name), nil
}
