//go:build !(darwin || dragonfly || freebsd || linux || windows)

package journal

// Free implements FS.
func (System) Free(string) int64 { return unknownSpace }
