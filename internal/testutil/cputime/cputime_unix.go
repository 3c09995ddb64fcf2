//go:build unix

// Package cputime measures the CPU time of this process, for benchmarks and
// tests. Unlike real time, it does not depend on other processes. The package
// also measures how busy the computer is.
package cputime

import (
	"syscall"
	"time"
)

// Used returns the CPU time that this process has used so far, in user mode and
// in the kernel.
func Used() time.Duration {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		panic(err) // impossible with these arguments
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
