package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"sync/atomic"
	"syscall"
)

// Waking an idle processor takes time. On a virtual machine, this time counts
// as CPU time of the program that caused the wakeup. It can be a large part of
// the CPU time of a program that does little. Busy loops with the lowest
// priority keep the processors awake during a measurement, so that the result
// does not include this time.

// busyLoopArg is the command-line argument that makes this program run a busy
// loop.
const busyLoopArg = "keep-awake"

// keepAwake prevents the processors from becoming idle. It starts one process
// with a busy loop for each processor. stop ends these processes.
func keepAwake() (stop func() error, err error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	var stops []func() error // one function per process
	stop = func() (err error) {
		for _, f := range stops {
			err = errors.Join(err, f())
		}
		return err
	}
	for range runtime.NumCPU() {
		loop := exec.Command(self, busyLoopArg)
		stdin, err := loop.StdinPipe()
		if err == nil {
			err = loop.Start()
		}
		if err != nil {
			return nil, errors.Join(fmt.Errorf("keep the processors awake: %w", err), stop())
		}
		stops = append(stops, func() error { return errors.Join(stdin.Close(), loop.Wait()) })
	}
	return stop, nil
}

// busyLoop runs a busy loop at the lowest priority until stdin is closed.
func busyLoop(stdin io.Reader) {
	const lowestPriority = 19
	var stopped atomic.Bool
	go func() {
		_, _ = io.Copy(io.Discard, stdin) // blocks until stdin is closed
		stopped.Store(true)
	}()
	runtime.LockOSThread() // Setpriority changes only the current thread
	if err := syscall.Setpriority(syscall.PRIO_PROCESS, 0, lowestPriority); err != nil {
		os.Exit(1) // with normal priority the loop would disturb the measurement
	}
	for !stopped.Load() {
	}
}
