package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/memberlist/memberlist/internal/cluster/replica"
)

// SharedDataRun runs a small cluster whose members share data, as with package
// cluster. Settings, network and faults are drawn from the seed, as in
// RandomRun. There are three additional faults: the wall clocks are wrong by up
// to three hours at the start, they are moved during the run, and processes are
// paused for minutes. A process that is restarted on the same host restores the
// map from its disk.
//
// Random members set and delete values and publish messages. After the last
// fault the invariants in check_shared.go are checked. The error is a
// *Violation.
func SharedDataRun(seed uint64) (Outcome, error) { return sharedDataRun(seed, nil) }

// sharedDataRun is SharedDataRun with an injected bug, unless bug is nil.
func sharedDataRun(seed uint64, bug *hooks) (Outcome, error) {
	return withTrace(func(watch func(string) bool, trace func(string)) (Outcome, error) {
		return startSharedRun(seed, bug, watch, trace)
	})
}

// sharedRunner is one random run of a cluster with shared data.
type sharedRunner struct {
	*runner
	history    sharedHistory
	small      bool          // the stores are too small for all data
	writes     int           // number of writes so far
	writePause time.Duration // average time between two writes
}

const (
	deletionTTL   = time.Hour     // how long members remember that a value was deleted
	maxStoreBytes = 16 << 20      // maximum size of a store, unless sharedRunner.small is true
	maxClockShift = 3 * time.Hour // maximum error of a wall clock at the start, and maximum change later
)

// startSharedRun draws the settings and faults of a run from the seed, and runs
// it. watch and trace become Options.Watch and Options.Trace.
func startSharedRun(seed uint64, bug *hooks, watch func(string) bool, trace func(string)) (Outcome, error) {
	w := &sharedRunner{runner: &runner{rand: rand.New(rand.NewPCG(seed, 1<<36))}} // 1<<36: a random sequence that nothing else uses
	w.nodes = 2 + w.rand.IntN(9)
	w.small = w.withProbability(0.1)
	w.writePause = w.randomBetween(20*time.Millisecond, time.Second)
	data := &SharedData{MaxBytes: maxStoreBytes, TombstoneTTL: deletionTTL, Disks: true, Skew: func(*Node) time.Duration { return w.randomClockShift() }}
	if w.small {
		data.MaxBytes = 2000
	}
	w.Sim = New(Options{Seed: seed, Settings: w.settings(), Network: w.network(), Shared: data, Watch: watch, Trace: trace})
	w.Sim.hooks = bug
	w.out = Outcome{Seed: seed, Nodes: w.nodes}
	w.history = sharedHistory{keys: make(map[string]struct{}), ends: make(map[string]time.Duration)}
	w.chooseFaults()
	w.actions = slices.DeleteFunc(w.actions, func(a action) bool { return a.name == "many joins" }) // a large cluster takes too long
	w.actions = append(w.actions, action{"set clock", (*runner).setClock}, action{"suspend", (*runner).suspend})
	err := w.run()
	w.out.Processes, w.out.Steps, w.out.Hash = len(w.Sim.nodes), w.steps, w.hash
	w.out.Virtual, w.out.Faults = w.now, w.faults
	return w.out, err
}

func (w *runner) randomClockShift() time.Duration {
	return w.randomBetween(-maxClockShift, maxClockShift)
}

// setClock moves the wall clock of a random member forward or back.
func (w *runner) setClock() {
	if n := w.anyNode(isMember); n != nil {
		n.ShiftClock(w.randomClockShift())
	}
}

// suspend pauses a random member for one to two minutes. After such a long time
// its store of shared data must detect the pause.
func (w *runner) suspend() {
	if n := w.anyNode(isMember); n != nil {
		n.Pause()
		w.After(w.randomBetween(time.Minute, 2*time.Minute), n.Resume)
	}
}

// run runs the phases: faults, convergence, and then tests of messages, idle
// traffic and deletions. The last three phases need all data, so run skips them
// if the stores are too small.
func (w *sharedRunner) run() error {
	phases := []func() error{w.boot, w.injectDataFaults, w.endFaults, w.converge}
	if !w.small {
		phases = append(phases, w.publishAll, w.idle, w.expireDeletions)
	}
	for _, phase := range phases {
		if err := phase(); err != nil {
			return err
		}
	}
	return nil
}

// injectDataFaults injects faults while members change data.
func (w *sharedRunner) injectDataFaults() error {
	w.writeAgain()
	return w.injectFaults()
}

// writeAgain makes a random member write shared data, and schedules the next
// write.
func (w *sharedRunner) writeAgain() {
	if w.stable { // the faults have ended
		return
	}
	if n := w.anyNode(isMember); n != nil {
		w.writes++
		w.write(n)
		if w.withProbability(0.5) { // otherwise the application is slow, and reads this change together with later ones
			n.shared.read()
		}
	}
	w.After(w.randomBetween(0, 2*w.writePause), w.writeAgain)
}

// write makes a node change a random key, set its value in the member map, or
// publish a message.
func (w *sharedRunner) write(n *Node) {
	keys := 20
	if w.small {
		keys = 1000
	}
	key, value := fmt.Sprint("key", w.rand.IntN(keys)), fmt.Sprint(w.writes)
	if w.withProbability(0.2) { // too long for a packet
		value += strings.Repeat("x", 1000+w.rand.IntN(5000))
	}
	var err error
	switch w.rand.IntN(6) {
	case 0:
		n.Delete(key)
	case 1:
		if err = n.Set(value); err == nil {
			n.shared.reader.own = value // for checkMemberMap
		}
	case 2:
		_, err = n.Publish(value)
	default:
		ttl := time.Duration(0)
		if w.withProbability(0.2) {
			ttl = w.randomBetween(time.Second, time.Minute)
			w.history.ends[value] = w.now + ttl
		}
		previous := n.shared.lookup(replica.Map, key)
		err = n.Put(key, value, ttl)
		if current := n.shared.lookup(replica.Map, key); err == nil && current.Version > 0 && previous.newerThan(current) { // 0: a draft
			w.violate(n, "", invSharedOverride, "writes %s without overriding the version that it has", key)
		}
	}
	w.history.keys[key] = struct{}{}
	if err != nil && !w.small {
		w.violate(n, "", invSharedBounds, "the store is full: %v", err)
	}
}

// converge waits until all members know each other. Then it waits for six
// comparisons: each member compares its data with another member's every
// replica.SyncInterval, and receives what it lacks. After that all members must
// have the same map.
func (w *sharedRunner) converge() error {
	w.noteLatest()
	if err := w.agree(); err != nil {
		return err
	}
	if err := w.RunUntil(w.now + 6*replica.SyncInterval); err != nil || w.small {
		return err
	}
	// The end of a lifetime is a change, too, and the last one may just have happened.
	for end := w.now + 2*replica.SyncInterval; !w.haveSameMap() && w.now < end; {
		if err := w.RunUntil(w.now + time.Second); err != nil {
			return err
		}
	}
	w.checkMap()
	return w.violation()
}

// publishAll makes each member publish messages on a network that loses
// packets. All members must receive all messages.
func (w *sharedRunner) publishAll() error {
	net := *w.Network()
	w.Network().Loss, w.Network().Duplicate, w.Network().Reorder = 0.1, 0.1, 0.1
	for _, n := range w.Running() {
		for range 3 {
			w.After(w.randomBetween(0, time.Second), func() {
				seq, _ := n.Publish("message")
				w.history.messages = append(w.history.messages, receivedMessage{n.Name, seq})
			})
		}
	}
	// A member that has missed a message receives it in a later comparison,
	// unless the message has expired. Messages expire after replica.TopicTTL,
	// so they are checked shortly before.
	if err := w.RunUntil(w.now + replica.TopicTTL - 5*time.Second); err != nil {
		return err
	}
	*w.Network() = net
	w.checkMessages()
	w.checkMemberMap() // the values of members that are gone have been removed by now
	w.checkWatchers()
	return w.violation()
}

// idle runs without writes, and checks that the members then send almost
// nothing.
func (w *sharedRunner) idle() error {
	// Wait until all messages and all values with a lifetime have expired.
	if err := w.RunUntil(w.now + replica.TopicTTL + 5*time.Second); err != nil {
		return err
	}
	for _, n := range w.Running() {
		n.shared.sent, n.shared.bytes = [32]int{}, 0
	}
	const period = 30 * time.Second
	if err := w.RunUntil(w.now + period); err != nil {
		return err
	}
	w.checkIdle(period)
	return w.violation()
}

// expireDeletions deletes all keys. Members remember deletions for deletionTTL.
// A member that joins later receives the deletions from the others, and must
// forget them at the same time as the others.
func (w *sharedRunner) expireDeletions() error {
	n := w.Running()[0]
	for _, key := range w.keys() {
		n.Delete(key)
	}
	deleted := w.now
	if err := w.RunUntil(w.now + 20*time.Second); err != nil {
		return err
	}
	w.startNew()
	if err := w.RunUntil(w.now + 20*time.Second); err != nil {
		return err
	}
	const extra = deletionTTL / 8 // package replica keeps a deletion for this additional time
	w.skipTo(deleted + deletionTTL + extra + 10*time.Second)
	w.checkEmpty()
	return w.violation()
}

// skipTo advances the time to end. It runs only the stores of shared data,
// which is much faster than a full simulation. The stores continue to compare
// their data with each other.
func (w *sharedRunner) skipTo(end time.Duration) {
	running := w.Running()
	for w.now < end {
		w.now = min(end, w.now+45*time.Second)
		for _, n := range running {
			n.shared.member.Tick(n.shared.time())
		}
		for range 6 { // six rounds of messages are enough for a comparison
			for _, n := range running {
				w.deliverShared(n, running)
			}
		}
	}
}

// deliverShared takes the messages that the node's store sends, and delivers
// them directly to the stores of the other nodes, without the simulated
// network.
func (w *sharedRunner) deliverShared(n *Node, nodes []*Node) {
	for _, m := range n.shared.member.Take().Messages {
		for _, other := range nodes {
			if other.Name != m.To {
				continue
			}
			body := string(m.Msg[len(replica.Prefix):])
			if h := w.Sim.hooks; h != nil && h.receive != nil {
				body = h.receive(other, body)
			}
			_ = other.shared.member.Receive(other.shared.time(), []byte(body))
		}
	}
}
