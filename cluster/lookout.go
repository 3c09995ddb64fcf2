package cluster

import (
	"context"
	"net"
	"sync"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/shards"
)

// numLookouts is the number of members that look for restarted seeds. If one or
// two of them are the seeds, another one remains.
const numLookouts = 3

// lookout finds a restarted seed before it concludes that it is alone and starts
// all shards, which takes shards.SettleIntervals. A few members with shards do
// two things for that:
//
//   - They tell package join to try missing seeds more often.
//   - A seed whose host has restarted may still be listed. So they ping each
//     member that has started alone, in every probe interval: a node joins an
//     unknown one that pings it and lists it. Random probes may leave a member
//     out for longer.
type lookout struct {
	node *Node
	once sync.Once
}

// start is called when the node has been started and has shards.
func (l *lookout) start() {
	l.node.joiner().Hurry(shards.SettleIntervals * l.node.probeInterval())
	l.once.Do(func() { l.node.tasks.Go(l.run) })
}

// run checks in each probe interval whether this member is a lookout, and acts
// as one if so. It returns when the node closes.
func (l *lookout) run() {
	joiner := l.node.joiner()
	ticker := time.NewTicker(l.node.probeInterval())
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
		case <-l.node.closing.Done():
			joiner.WatchSeeds(false)
			return
		}
		onDuty := l.isOnDuty()
		joiner.WatchSeeds(onDuty)
		if onDuty {
			l.pingFirstMembers()
		}
	}
}

// isOnDuty reports whether this member is among the first ones that have shards.
func (l *lookout) isOnDuty() bool {
	ahead := 0
	for _, m := range l.node.view().members {
		if m.Name == l.node.conf.Name || ahead == numLookouts {
			return ahead < numLookouts
		}
		if len(m.profile.Shards) > 0 {
			ahead++
		}
	}
	return false
}

// pingFirstMembers pings the members that have started alone. It takes at most a
// probe interval.
func (l *lookout) pingFirstMembers() {
	ctx, cancel := context.WithTimeout(l.node.closing, l.node.probeInterval())
	defer cancel()
	var pings sync.WaitGroup
	defer pings.Wait()
	for _, m := range l.node.view().members {
		if m.profile.First && len(m.profile.Shards) > 0 && m.Name != l.node.conf.Name {
			pings.Go(func() { _, _ = l.node.Memberlist().PingContext(ctx, m.Name, net.UDPAddrFromAddrPort(m.Addr)) })
		}
	}
}
