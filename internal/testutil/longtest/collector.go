package longtest

import (
	"math/bits"
	"os"
	"runtime/debug"
	"testing"
)

// Most tests allocate much, but have a heap of a few megabytes. With the default GOGC,
// they spend a fifth of their time in the garbage collector. With 32 bits, the few
// large heaps would not fit otherwise.
func init() {
	if testing.Testing() && os.Getenv("GOGC") == "" && bits.UintSize == 64 {
		debug.SetGCPercent(400)
	}
}
