package raftcluster

import "time"

// These situations can cost a program voters. Each ends with three running
// servers, which should be the voters.

// settleTime lets raft-autopilot add a server, see it stable, and promote it.
const settleTime = 35 * time.Second

// LeaderCrashesTwice crashes the leader, replaces it under a new name, and does
// the same to the next leader.
func LeaderCrashesTwice(c *Cluster) {
	for _, replacement := range []string{"d", "e"} {
		c.Crash(c.leaders()...)
		time.Sleep(15 * time.Second)
		c.Start(replacement)
		time.Sleep(settleTime)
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
	time.Sleep(settleTime)
}

// LeaderTransfersAndLeaves stops the leader gracefully, and replaces it under a
// new name. Each message of the transfer takes the given delay, as with a slow
// disk, and so the successor leads that long after the transfer has returned.
// The old leader then waits for the given pause before it calls Leave.
func LeaderTransfersAndLeaves(c *Cluster, delay, pause time.Duration) {
	c.delayRaft(delay)
	c.transferLeadership("a")
	time.Sleep(pause)
	c.Leave("a")
	time.Sleep(15 * time.Second)
	c.delayRaft(0)
	c.Start("d")
	time.Sleep(settleTime)
}

// RollingDeploy replaces a, b and c by the servers with the given names, which
// may be the same. It continues as soon as a new server is ready, and gives up
// after a minute.
func RollingDeploy(c *Cluster, names [3]string, isReady func(*Server) bool) {
	for i, old := range c.Running() {
		c.Leave(old)
		time.Sleep(time.Second)
		c.Start(names[i])
		if !c.await(names[i], isReady) {
			break
		}
	}
	time.Sleep(settleTime)
}
