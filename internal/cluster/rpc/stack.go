package rpc

// growStack enlarges the stack of a new goroutine, which is too small for a
// handler that replicates a change, or for sending a packet. The runtime would do
// that later, but its cost grows with the number of frames. Doing it first saves 3
// to 10 % of the CPU time of a call.
//
//go:noinline
func growStack() {
	var frame [8 << 10]byte // too large for a stack of 8 KiB, but not for one of 16
	keepFrame(frame[:])
}

// keepFrame prevents the compiler from removing its argument.
//
//go:noinline
func keepFrame([]byte) {}
