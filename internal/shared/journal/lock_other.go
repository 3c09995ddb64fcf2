//go:build !(darwin || dragonfly || freebsd || illumos || linux || netbsd || openbsd || windows)

package journal

import (
	"errors"
	"os"
)

// lockFile returns an error, because this system has no lock that ends with the
// process.
func lockFile(string) (*os.File, error) {
	return nil, errors.New("data cannot be stored on this operating system")
}
