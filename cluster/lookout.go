package cluster

import (
	"context"
	"net"
	"sync"
	"time"
)

// numLookouts is the number of members that look for restarted seeds. If one or
// two of them are the seeds, another one remains.
const numLookouts = 3

// lookout finds a restarted seed before it concludes that it is alone and starts
// all shards, which takes shards.SettleIntervals. The usual attempts to join it
// are up to minutes apart. So a few members with shards do two things:
//
//   - They join the seeds that are no members, every other probe interval.
//   - A seed that was killed may still be listed. So they ping each member that has
//     started alone, in every probe interval: a node joins an unknown one that pings
//     it and lists it. Random probes may leave a member out for longer.
type lookout struct {
	node *Node
	once sync.Once
}

// start is called when the node has been started and has shards.
func (l *lookout) start() {
	l.once.Do(func() {
		l.node.tasks.start(func() { l.repeat(l.node.probeInterval(), l.pingFirstMembers) })
		l.node.tasks.start(func() { l.repeat(2*l.node.probeInterval(), l.joinSeeds) })
	})
}

// repeat calls f at an interval while this member is a lookout. The context of f
// ends with the interval.
func (l *lookout) repeat(interval time.Duration, f func(context.Context)) {
	ticker := time.NewTicker(interval)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
		case <-l.node.closing.Done():
			return
		}
		if l.isOnDuty() {
			ctx, cancel := context.WithTimeout(l.node.closing, interval)
			f(ctx)
			cancel()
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

// joinSeeds uses the latest seeds, because asking for them may be expensive.
func (l *lookout) joinSeeds(ctx context.Context) {
	if seeds := l.node.serving.seeds.latest.Load(); seeds != nil {
		_, _ = l.node.Memberlist().JoinMissing(ctx, *seeds) // keepJoined reports lasting errors
	}
}

// pingFirstMembers pings the members that have started alone.
func (l *lookout) pingFirstMembers(ctx context.Context) {
	var pings sync.WaitGroup
	defer pings.Wait()
	for _, m := range l.node.view().members {
		if m.profile.First && len(m.profile.Shards) > 0 && m.Name != l.node.conf.Name {
			pings.Go(func() { _, _ = l.node.Memberlist().PingContext(ctx, m.Name, net.UDPAddrFromAddrPort(m.Addr)) })
		}
	}
}
