//go:build darwin || dragonfly || freebsd || linux

package journal

import (
	"os"
	"syscall"
)

// Free implements FS.
func (System) Free(dir string) int64 {
	var s syscall.Statfs_t
	if err := syscall.Statfs(dir, &s); err != nil || s.Blocks == 0 { // some file systems report only zeros
		return unknownSpace
	}
	blocks := float64(s.Bavail)
	if os.Geteuid() == 0 { // root may use the reserved blocks
		blocks = float64(s.Bfree)
	}
	return int64(min(blocks*float64(s.Bsize), unknownSpace/2)) // as a float64, the maximum itself would overflow
}
