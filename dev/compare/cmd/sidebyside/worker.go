package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net/rpc"
	"os"
	"runtime/debug"
	"slices"
	"sync"
	"time"

	"github.com/memberlist/memberlist"
	"github.com/memberlist/memberlist/dev/compare/harness"
	"github.com/memberlist/memberlist/internal/testutil/cputime"
)

// workerArg is the command-line argument that makes this program run a Worker.
const workerArg = "worker"

// runWorker creates a Worker. It receives method calls from standard input, and
// writes the results to standard output, until the input ends.
func runWorker() error {
	server := rpc.NewServer()
	w := &Worker{
		messages: harness.NewCounter(), states: harness.NewCounter(),
		entries: make(map[string]entry), delays: make(map[string]time.Duration),
	}
	if err := server.Register(w); err != nil {
		return err
	}
	server.ServeConn(struct {
		io.ReadCloser
		io.Writer
	}{os.Stdin, os.Stdout})
	return nil
}

// Worker is a node that runs in its own process. The benchmark runs in another
// process, and calls the exported methods with net/rpc.
type Worker struct {
	node       harness.Node
	outbox     *memberlist.Outbox // nil if the store uses the node's queue
	messages   *harness.Counter   // counts received messages, including broadcasts
	states     *harness.Counter   // counts application states received from other nodes
	broadcasts bool               // all messages are entries of the store
	lastSent   []byte             // the last message sent by Send

	mu       sync.Mutex
	entries  map[string]entry         // the store
	delays   map[string]time.Duration // for each key, the time from its write until it arrived
	departed map[string]time.Time     // when each member has failed or left
	records  map[string]record        // the application state; nil without Setup.Records
}

// Setup is the configuration of a Worker's node. All other settings have their
// defaults.
type Setup struct {
	Library     harness.Kind
	Name        string
	Key         []byte
	Compress    bool
	StateSize   int     // size of the application state in bytes
	ClusterSize int     // number of nodes in the cluster; 0 disables broadcasts
	Loss        float64 // probability that a datagram is lost
	Outbox      bool    // the store uses one; only this library has it
	Departures  bool    // record them, for WaitForDepartures
	Records     bool    // the application state is a map of records in JSON; StateSize is ignored

	Tuning
	Bind string // IP address; "" for loopback
	lan  *lan   // if not nil, startProcesses adds a host for each process; not sent to the Worker

	program string // the build of this command that runs the Worker; "" for this one
}

// Tuning has the settings that make a node faster. 0 means the default.
type Tuning struct {
	BroadcastRate                  int           // only this library has it
	HostTimeout                    time.Duration // only this library has it
	Snappy                         bool          // only this library has it; it needs Setup.Compress
	GossipInterval, ProbeInterval  time.Duration
	GossipNodes, HandoffQueueDepth int
	RetransmitMult                 int
}

func (t Tuning) apply(c *harness.Settings) {
	c.BroadcastRate, c.HostTimeout, c.Snappy = t.BroadcastRate, t.HostTimeout, t.Snappy
	c.GossipNodes, c.HandoffQueueDepth, c.RetransmitMult = t.GossipNodes, t.HandoffQueueDepth, t.RetransmitMult
	c.GossipInterval = cmp.Or(t.GossipInterval, c.GossipInterval)
	if t.ProbeInterval > 0 {
		c.ProbeInterval, c.ProbeTimeout = t.ProbeInterval, t.ProbeInterval/2
	}
}

// Nothing is the argument or the result of methods that have none. net/rpc
// requires both.
type Nothing struct{}

// Start starts the node and returns its address.
func (w *Worker) Start(s Setup, addr *string) error {
	nodes, _, err := startNodes(s.Library, 1, func(c *harness.Settings) {
		c.Name, c.Key, c.Compress = s.Name, s.Key, s.Compress
		c.Bind = cmp.Or(s.Bind, c.Bind)
		s.apply(c)
		c.Hook = &harness.Hook{
			Message: w.receive, Merged: w.states.Count, State: sampleText(s.StateSize), ClusterSize: s.ClusterSize,
		}
		if s.Outbox {
			w.outbox = new(memberlist.Outbox)
			c.Outbox = w.outbox
		}
		if s.Loss > 0 {
			c.Links = &harness.Links{Loss: s.Loss}
		}
		if s.Records {
			w.records, c.Hook.Snapshot, c.Hook.Restore = make(map[string]record), w.marshalRecords, w.mergeRecords
		}
		if s.Departures {
			w.departed, c.Hook.Departed = make(map[string]time.Time), w.noteDeparture
		}
	})
	if err != nil {
		return err
	}
	w.node, w.broadcasts, *addr = nodes[0], s.ClusterSize > 0, nodes[0].Addr()
	return nil
}

// sampleText returns n bytes of JSON, because many programs send JSON.
// Compression reduces it to about a third.
func sampleText(n int) []byte {
	r := rand.New(rand.NewPCG(1, 2))
	var b bytes.Buffer
	b.Grow(n + 100) // avoid unused memory, which would count as memory of the node
	for b.Len() < n {
		fmt.Fprintf(&b, `{"id":%d,"name":"service-%d","healthy":%t},`, r.Uint32(), r.IntN(100), r.IntN(10) > 0)
	}
	return b.Bytes()[:n:n]
}

// Join joins the cluster of another node.
func (w *Worker) Join(addr string, _ *Nothing) error { return joinWithRetry(w.node, addr) }

// Members returns the number of members that the node knows.
func (w *Worker) Members(_ Nothing, n *int) error {
	*n = w.node.NumMembers()
	return nil
}

func (w *Worker) noteDeparture(name string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.departed[name] = time.Now()
}

// Departures returns the names of the members that have ever failed or left.
func (w *Worker) Departures(_ Nothing, names *[]string) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	*names = slices.Collect(maps.Keys(w.departed))
	return nil
}

// WaitForDepartures waits until the given members have failed or left, and returns
// when the last one did. It fails if another member has departed.
func (w *Worker) WaitForDepartures(names []string, last *time.Time) error {
	for limit := time.Now().Add(clusterTimeout); time.Now().Before(limit); time.Sleep(20 * time.Millisecond) {
		w.mu.Lock()
		departed := maps.Clone(w.departed)
		w.mu.Unlock()
		for name := range departed {
			if !slices.Contains(names, name) {
				return fmt.Errorf("the running member %s was declared dead", name)
			}
		}
		if len(departed) == len(names) {
			*last = slices.MaxFunc(slices.Collect(maps.Values(departed)), time.Time.Compare)
			return nil
		}
	}
	return fmt.Errorf("%v are still members after %v", names, clusterTimeout)
}

// Usage is the CPU time and the memory that a process has used.
type Usage struct {
	CPU        time.Duration
	PeakMemory int // since the last call of ResetPeakMemory, in bytes
}

// ResetPeakMemory returns unused memory to the system, and starts a new
// measurement of Usage.PeakMemory.
func (w *Worker) ResetPeakMemory(Nothing, *Nothing) error {
	debug.FreeOSMemory()
	return resetPeakMemory()
}

// Usage returns the CPU time and the memory that the process has used so far.
func (w *Worker) Usage(_ Nothing, u *Usage) (err error) {
	u.CPU = cputime.Used()
	u.PeakMemory, err = peakMemory()
	return err
}

// Messages describes messages to another node.
type Messages struct {
	To    string // name of the node
	Count int
	Size  int // of each message, in bytes
}

// Send sends messages with SendReliable, one after another. They all have the
// same content.
func (w *Worker) Send(m Messages, _ *Nothing) error {
	if len(w.lastSent) != m.Size { // otherwise the message of the last call is sent again
		w.lastSent = sampleText(m.Size)
	}
	for range m.Count {
		if err := w.node.Send(harness.SendReliable, m.To, w.lastSent); err != nil {
			return err
		}
	}
	return nil
}

// ExpectMessages sets the number of messages that WaitForMessages waits for.
func (w *Worker) ExpectMessages(n int, _ *Nothing) error {
	w.messages.Expect(n)
	return nil
}

// WaitForMessages waits until the node has received the expected messages.
func (w *Worker) WaitForMessages(Nothing, *Nothing) error { return w.messages.Wait(clusterTimeout) }

// ExpectStates sets the number of application states that WaitForStates waits for.
func (w *Worker) ExpectStates(n int, _ *Nothing) error {
	w.states.Expect(n)
	return nil
}

// WaitForStates waits until the node has received the expected states.
func (w *Worker) WaitForStates(Nothing, *Nothing) error { return w.states.Wait(clusterTimeout) }

// Write writes the key with a number to the store.
func (w *Worker) Write(number int, _ *Nothing) error {
	e := newEntry(number, w.node.Name())
	return w.merge(e, e.encode())
}

// Writes describes the writes with consecutive numbers.
type Writes struct {
	First, Count int
	Rate         float64 // per second
}

// WriteMany makes writes at random moments.
func (w *Worker) WriteMany(writes Writes, _ *Nothing) error {
	random := rand.New(rand.NewPCG(1, uint64(writes.First)))
	for i := range atRandomMoments(random, writes.Rate, writes.Count) {
		if w.Write(writes.First+i, nil) != nil {
			break // the Outbox is full, and the trial fails for lack of writes
		}
	}
	return nil
}

// StoreSize is the number of keys in the store, and of queued broadcasts or bytes
// in the Outbox.
type StoreSize struct{ Keys, Queued int }

// Size returns the size of the store.
func (w *Worker) Size(_ Nothing, size *StoreSize) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	*size = StoreSize{len(w.entries), w.node.Queued() + w.outbox.Buffered()}
	return nil
}

// receive handles a message. If it is an entry, receive does what NotifyMsg of
// examples/delegate does.
func (w *Worker) receive(msg []byte) {
	w.messages.Count()
	var e entry
	if w.broadcasts && json.Unmarshal(msg, &e) == nil {
		_ = w.merge(e, msg) // only a write of this member can fail
	}
}

// merge stores an entry and queues its message, if it is news.
func (w *Worker) merge(e entry, msg []byte) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if e.Time <= w.entries[e.Key].Time {
		return nil
	}
	w.entries[e.Key] = e
	w.delays[e.Key] = time.Since(time.Unix(0, e.Time)) // all processes have the same clock
	switch {
	case w.outbox == nil:
		w.node.Queue().Add(e.Key, bytes.Clone(msg)) // the reference may reuse msg
	case e.Writer == w.node.Name():
		return w.outbox.Put(e.Key, msg)
	default:
		w.outbox.Forward(e.Key, msg)
	}
	return nil
}

// Delays returns for each key of the store how long it took to arrive.
func (w *Worker) Delays(_ Nothing, byKey *map[string]time.Duration) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	*byKey = maps.Clone(w.delays)
	return nil
}
