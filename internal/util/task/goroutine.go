package task

import (
	"bytes"
	"runtime"
	"strconv"
)

// GoroutineID returns the number in the first line of a stack trace, such as
// "goroutine 18 [running]:". The runtime offers no other way to get it. It takes
// some microseconds.
func GoroutineID() (id uint64, ok bool) {
	var buf [32]byte
	line := bytes.TrimPrefix(buf[:runtime.Stack(buf[:], false)], []byte("goroutine "))
	number, _, _ := bytes.Cut(line, []byte(" "))
	id, err := strconv.ParseUint(string(number), 10, 64)
	return id, err == nil
}
