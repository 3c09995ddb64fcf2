package cputime

import (
	"syscall"
	"time"
)

// Used returns the CPU time that this process has used so far, in user mode and
// in the kernel.
func Used() time.Duration {
	self, err := syscall.GetCurrentProcess()
	if err != nil {
		panic(err) // impossible
	}
	var created, exited, kernel, user syscall.Filetime
	if err := syscall.GetProcessTimes(self, &created, &exited, &kernel, &user); err != nil {
		panic(err) // impossible with these arguments
	}
	return duration(kernel) + duration(user)
}

// duration converts a length of time, which Windows counts in units of 100 ns.
func duration(t syscall.Filetime) time.Duration {
	return time.Duration(int64(t.HighDateTime)<<32+int64(t.LowDateTime)) * 100
}
