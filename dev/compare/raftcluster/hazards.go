package raftcluster

import "time"

// These situations can cost a program voters if it acts once on each event.
// Each ends with three running servers, which should be the voters.

// LeaderCrashesTwice crashes the leader, replaces it under a new name, and does
// the same to the next leader.
func LeaderCrashesTwice(c *Cluster) {
	for _, replacement := range []string{"d", "e"} {
		c.Crash(c.Leaders()...)
		time.Sleep(15 * time.Second)
		c.Start(replacement)
		time.Sleep(15 * time.Second)
	}
}

// RestartsOverlap restarts a follower quickly. It returns just after the leader
// has crashed, which restarts too.
func RestartsOverlap(c *Cluster) {
	c.Crash("c")
	time.Sleep(500 * time.Millisecond)
	c.Crash("a")
	time.Sleep(500 * time.Millisecond)
	c.Start("c")
	time.Sleep(time.Second)
	c.Start("a")
	time.Sleep(30 * time.Second)
}

// LeaderTransfersAndLeaves stops the leader gracefully, and replaces it under a
// new name. Each message of the transfer takes the given delay, as with a slow
// disk, and so the successor leads that long after the transfer has returned.
// The old leader then waits for the given pause before it calls Leave.
func LeaderTransfersAndLeaves(c *Cluster, delay, pause time.Duration) {
	c.DelayRaft(delay)
	c.TransferLeadership("a")
	time.Sleep(pause)
	c.Leave("a")
	time.Sleep(15 * time.Second)
	c.DelayRaft(0)
	c.Start("d")
	time.Sleep(15 * time.Second)
}
