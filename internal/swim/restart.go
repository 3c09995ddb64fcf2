package swim

// Restarts. A process that restarts after a failure may join nobody, as a seed
// does. While it is listed, probes find it, and the members merge with whatever
// cluster it has begun. hashicorp/memberlist lists it for about ten probe
// intervals, but this node declares it dead sooner. So for restartIntervals
// after each failure, a few members ping its address, and all members trust a
// process with its name and address as if it were listed. A member that has left
// or was removed by force has not failed, and gets no trust.
const (
	// restartIntervals is the time of trust, in probe intervals.
	restartIntervals = 10
	// restartPings is the number of pings that a member sends to the address in
	// each of these intervals. Probes would reach it about once.
	restartPings = 2
)

// restartSearch is the timer for the next ping to the address of a member that
// may restart.
type restartSearch struct {
	timer
	name string
}

// mayRestart reports whether a member has failed so recently that a process with
// its name and address is trusted like a member. r may be nil.
func (r *record) mayRestart(now instant) bool { return r != nil && r.failed && now < r.restartBy }
