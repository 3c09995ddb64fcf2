package sim

import "fmt"

// Fault is a kind of injected fault.
type Fault int

// The kinds of faults.
const (
	Lost         Fault = iota // a packet was lost
	Duplicated                // a packet arrived twice
	Reordered                 // a packet was delayed, so that later ones could arrive first
	Late                      // a packet took more than half a ProbeTimeout, or a stream timed out because of its delay
	Overflowed                // a packet was lost because a held or paused node had stored too many (Settings.Inbox)
	DialFailed                // a connection was not accepted
	Broken                    // a stream was interrupted
	Cut                       // a link was cut in one direction
	Partitioned               // a host moved to another side of a partition
	Held                      // the messages of a node were delayed
	Paused                    // a process was paused
	Crashed                   // a process ended without leaving
	Restarted                 // a process that had ended was started again
	Restored                  // a process has restored shared data from its disk
	Moved                     // it was started again at another address
	ForceRemoved              // a node announced that another member had left
	Readdressed               // the host of a running node got another address
	Forged                    // a host without a member sent forged messages
	ClockSet                  // the wall clock of a node was set
	numFaults
)

var faultNames = [numFaults]string{"lost", "duplicated", "reordered", "late", "overflowed", "dial failed",
	"broken", "cut", "partitioned", "held", "paused", "crashed", "restarted", "restored", "moved", "removed by force", "readdressed", "forged", "clock set"}

// String returns the name of the fault.
func (f Fault) String() string { return faultNames[f] }

// Counts is the number of faults of each kind.
type Counts [numFaults]int

// Total returns the total number of faults.
func (c *Counts) Total() int {
	total := 0
	for _, n := range c {
		total += n
	}
	return total
}

// String lists the kinds of faults that have occurred, with their numbers.
func (c *Counts) String() string {
	text := ""
	for f, n := range c {
		if n > 0 {
			text += fmt.Sprintf(", %d %v", n, Fault(f))
		}
	}
	if text == "" {
		return "no faults"
	}
	return text[2:]
}

// Faults returns the faults that were injected so far.
func (s *Sim) Faults() Counts { return s.faults }
