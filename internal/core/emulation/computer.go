package emulation

import "time"

// Computer is what a node of package cluster uses of its host, besides the network.
// The zero value is the real one.
type Computer struct {
	Files      any           // a journal.FS, or nil
	ClockAhead time.Duration // the error of the wall clock
}

// SetComputer is called before the node of a transport is created.
func SetComputer(t Transport, c Computer) { t.host().computer = c }

// ComputerOf returns the Computer of any transport.
func ComputerOf(transport any) Computer {
	if t, ok := transport.(Transport); ok {
		return t.host().computer
	}
	return Computer{}
}
