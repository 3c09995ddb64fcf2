package workload

import "time"

// A Situation is what happens to a cluster that has formed.
type Situation struct {
	Name string
	// Periodic is true if the members have periodic push/pulls. Most
	// situations have none, because they hide lost broadcasts, and the number
	// of their calls of LocalState is random.
	Periodic bool
	// Lossy is true if packets are lost, or members stall or run the
	// reference. A broadcast may then miss a member.
	Lossy bool
	// Mixed is true if every second member runs the reference.
	Mixed bool
	// Overload is true if the writes are made faster than gossip carries them.
	Overload bool
	// MaxDelay, if not 0, is the time in which this library must deliver 99 %
	// of the writes. The reference is far slower there, and so no measure.
	MaxDelay time.Duration

	runs int // more than one if a run has few events that matter
	play func(*cluster)
}

// The situations.
var (
	Idle       = Situation{Name: "idle", Periodic: true, play: idle}
	Steady     = Situation{Name: "steady", play: steady(20, 8*time.Second)}
	Busy       = Situation{Name: "busy", MaxDelay: time.Second, play: steady(200, 15*time.Second)}
	Burst      = Situation{Name: "burst", Overload: true, play: burst(burstWrites)}
	LongBurst  = Situation{Name: "long-burst", Overload: true, MaxDelay: 40 * time.Second, play: burst(10_000)}
	Loss       = Situation{Name: "loss", Lossy: true, play: loss}
	Stall      = Situation{Name: "stall", Lossy: true, play: stall}
	Mixed      = Situation{Name: "mixed", Lossy: true, Mixed: true, play: Steady.play}
	MixedBurst = Situation{Name: "mixed-burst", Lossy: true, Overload: true, Mixed: true, play: Burst.play}

	DeployOneSeed    = Situation{Name: "deploy-1-seed", play: busyDeploy(1)}
	DeployThreeSeeds = Situation{Name: "deploy-3-seeds", play: busyDeploy(3)}
	IdleDeploy       = Situation{Name: "idle-deploy", Periodic: true, play: func(c *cluster) { deploy(c, c.Members, 1) }}

	IdleLeave   = Situation{Name: "idle-leave", play: idleLeave}
	ReaderLeave = Situation{Name: "reader-leave", runs: 3, play: readerLeave}
	BurstLeave  = Situation{Name: "burst-leave", Overload: true, runs: 2, play: burstLeave}
)

const (
	burstWrites = 3000
	deployRate  = 100 // writes per second while members come and go
)

// idle counts only what happens long after the formation.
func idle(c *cluster) {
	time.Sleep(5 * time.Second)
	c.resetTotals()
	time.Sleep(10 * time.Second)
}

func steady(rate float64, d time.Duration) func(*cluster) {
	return func(c *cluster) {
		stop := c.keepWriting(rate)
		time.Sleep(d)
		stop()
		c.drain()
	}
}

func burst(writes int) func(*cluster) {
	return func(c *cluster) {
		c.writeAtOnce(writes, smallWrite)
		c.drain()
	}
}

// loss has steady writes while 5 % of the packets are lost.
func loss(c *cluster) {
	lossy := lan
	lossy.Loss = 0.05
	c.network.SetAll(lossy)
	Steady.play(c)
}

// stall pauses three members for 3 s, one after the other. That is enough to
// become a suspect.
func stall(c *cluster) {
	stop := c.keepWriting(30)
	for _, m := range c.members[:3] {
		m.silent.Store(true)
		c.sleepUpTo(time.Second)
		c.network.Pause(m.node.Name())
		time.Sleep(3 * time.Second)
		c.network.Resume(m.node.Name())
		m.back = time.Now()
		m.silent.Store(false)
		time.Sleep(CatchUpTime)
	}
	stop()
	c.drain()
}

func busyDeploy(seeds int) func(*cluster) {
	return func(c *cluster) {
		stop := c.keepWriting(deployRate)
		deploy(c, 3, seeds)
		stop()
		c.drain()
	}
}

// deploy replaces the first members, one after the other. Each leaves a second
// after its replacement has joined through random seeds.
func deploy(c *cluster, count, seeds int) {
	for _, old := range c.members[:count] {
		c.sleepUpTo(time.Second)
		others := c.serving()
		c.random.Shuffle(len(others), func(i, j int) { others[i], others[j] = others[j], others[i] })
		m := c.start()
		c.join(m, others[:seeds])
		m.back = time.Now()
		time.Sleep(time.Second)
		c.leave(old)
	}
	time.Sleep(CatchUpTime)
}

func idleLeave(c *cluster) {
	c.sleepUpTo(time.Second)
	c.leave(c.members[0])
	time.Sleep(spreadTime)
}

// readerLeave lets a member leave that has never written, while others write.
func readerLeave(c *cluster) {
	c.members[0].silent.Store(true)
	stop := c.keepWriting(deployRate)
	time.Sleep(time.Second)
	c.leave(c.members[0])
	stop()
	c.drain()
}

// burstLeave lets a member leave with more writes than gossip can send in time.
func burstLeave(c *cluster) {
	c.writeAtOnce(1000, largeWrite)
	c.leave(c.members[0])
	time.Sleep(CatchUpTime)
}
