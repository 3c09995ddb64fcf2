package history

import (
	"context"
	"fmt"
	"io"
	"log"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist/dev/compare/adapter/ours"
	"github.com/memberlist/memberlist/dev/compare/adapter/reference"
	"github.com/memberlist/memberlist/dev/compare/harness"
	"github.com/memberlist/memberlist/discover"
	"github.com/memberlist/memberlist/internal/core/memnet"
	"github.com/memberlist/memberlist/internal/testutil/testbed"
)

const (
	// sampleInterval is the time between two checks of all member lists.
	sampleInterval = time.Second
	// After the last event, a run ends when all lists have been right for
	// calmTime, or after aftermath. That is enough for four push/pulls.
	calmTime  = 15 * time.Second
	aftermath = 2 * time.Minute

	joinInterval = time.Second // between attempts to join
	leaveTimeout = 5 * time.Second
)

// Options are the settings of a run.
type Options struct {
	Reference   bool              // all processes run the reference
	HostTimeout time.Duration     // of the processes of this library
	Run         uint64            // each number gives the network and this library other random choices
	Enough      func(Errors) bool // if not nil, ends the run early by returning true
	Log         io.Writer         // if not nil, gets the events and the logs of all nodes
}

// Play runs the history in virtual time.
func (h *History) Play(t *testing.T, o Options) (errors Errors) {
	synctest.Test(t, func(t *testing.T) {
		testbed.SleepToPresent()
		r := &run{
			Options: o, t: t, history: h, network: newNetwork(h, o.Run), began: time.Now(),
			errors: Errors{}, latest: map[listing]*Process{},
		}
		defer r.close()
		r.play(h.events())
		errors = r.errors
	})
	return errors
}

// A run is a history that is being played.
type run struct {
	Options
	t       *testing.T
	history *History
	network *network
	began   time.Time
	errors  Errors
	nodes   []*node              // the latest one of each host
	latest  map[listing]*Process // the latest process with each name and address

	deliveries []delivery // last broadcasts that are on their way
}

// A listing is what a member list says about a process.
type listing struct{ name, addr string }

// A node is a process that has started.
type node struct {
	*Process
	list  harness.Node
	port  *memnet.Node
	ended chan struct{}

	created  atomic.Bool // list is set
	joining  atomic.Bool // it calls Join or discover.Run
	messages sync.Map    // the broadcasts that it has queued, as keys

	known map[listing]*Process // all that it has listed, with the process that was meant last
	peak  int                  // the most members that it has listed
}

func (r *run) now() time.Duration { return time.Since(r.began) }

// play carries out the events, and checks the member lists in between.
func (r *run) play(events []event) {
	last := events[len(events)-1].at
	lastWrong := last
	for at := sampleInterval; at < min(lastWrong+calmTime, last+aftermath); at += sampleInterval {
		for ; len(events) > 0 && events[0].at <= at; events = events[1:] {
			time.Sleep(events[0].at - r.now())
			r.views() // a process may start and leave between two samples
			r.carryOut(events[0])
		}
		synctest.Sleep(at - r.now())
		if listsRight := r.sample(); r.checkDeliveries() && listsRight {
			continue
		}
		if lastWrong = max(lastWrong, at); r.Enough != nil && r.Enough(r.errors) {
			return
		}
	}
}

// carryOut makes an event happen.
func (r *run) carryOut(e event) {
	if r.Log != nil {
		fmt.Fprintf(r.Log, "%8.3fs === %s\n", e.at.Seconds(), e.text)
	}
	p := e.process
	if p != nil {
		r.network.failed[p.Host] = e.at == p.End && p.Ending == HostFails
	}
	r.network.update(e.at)
	switch {
	case p == nil:
	case e.at == p.Start:
		r.start(p)
	default:
		n := r.nodes[r.nodeOn(p.Host)]
		if r.history.LastBroadcasts && p.Ending == Leaves {
			r.broadcastLast(n)
		}
		n.end()
	}
}

// nodeOn returns the index of the host's node in r.nodes, or -1.
func (r *run) nodeOn(host Host) int {
	return slices.IndexFunc(r.nodes, func(n *node) bool { return n.Host == host })
}

// start starts a process.
func (r *run) start(p *Process) {
	if i := r.nodeOn(p.Host); i >= 0 {
		r.nodes[i].disconnect() // it may still be leaving
		r.nodes = slices.Delete(r.nodes, i, i+1)
	}
	n := &node{Process: p, ended: make(chan struct{}), known: make(map[listing]*Process)}
	create, settings := ours.NewInMemory, r.settings(p)
	if r.Reference || p.Reference {
		create, settings.PauseBlocksTransport = reference.NewInMemory, true
	}
	if r.history.LastBroadcasts {
		settings.Hook = n.gossipHook()
	}
	var addr net.Addr = net.UDPAddrFromAddrPort(p.Host.addr())
	if t := r.history.Transport; t != nil {
		addr = net.TCPAddrFromAddrPort(p.Host.addr())
		t.configure(&settings, func(to string) bool { return r.network.isSilent(p.Host, to) })
	}
	var err error
	n.list, err = create(settings, func(receive harness.Receive) *memnet.Node {
		n.port = r.network.Attach(p.Host.String(), addr, receive)
		return n.port
	})
	if err != nil {
		r.t.Fatalf("start %v: %v", p, err)
	}
	r.nodes = append(r.nodes, n)
	r.latest[listing{p.Name, p.Host.addr().String()}] = p
	n.created.Store(true)
	n.joining.Store(true)
	go func() {
		defer n.joining.Store(false)
		switch {
		case !r.history.Discovery:
			n.join(p.Contacts)
		case n.list.Kind() == harness.Ours:
			n.discover()
		default:
			n.joinEach()
		}
	}()
}

// settings returns the defaults of both libraries, except for compression. It
// changes no decision, and takes most of the CPU time of the reference.
func (r *run) settings(p *Process) harness.Settings {
	addr := p.Host.addr()
	s := harness.Settings{
		Name: p.Name, Bind: addr.Addr().String(), Port: int(addr.Port()), Timers: harness.LANTimers(),
		VerifyIncoming: true, VerifyOutgoing: true, Protocol: 2, PacketSize: 1400, Pausable: true,
	}
	s.HostTimeout = r.HostTimeout
	if r.history.Key {
		s.Key = []byte("0123456789abcdef")
	}
	if r.history.Label {
		s.Label = "label"
	}
	if r.Log != nil {
		s.Logger = log.New(timedWriter{r}, fmt.Sprintf("%s@%v ", p.Name, p.Host), 0)
	}
	return s
}

// timedWriter writes lines to the log of a run, each after the time.
type timedWriter struct{ run *run }

func (w timedWriter) Write(line []byte) (int, error) {
	_, err := fmt.Fprintf(w.run.Log, "%8.3fs %s", w.run.now().Seconds(), line)
	return len(line), err
}

// sample checks the member lists of this library, and reports whether they are
// right. In a run of the reference, it checks the same processes.
func (r *run) sample() (right bool) {
	views := r.views()
	groups := groupsOf(views)
	right = true
	for _, v := range views {
		if v.Reference || r.network.paused[v.Host] {
			continue
		}
		for _, subject := range r.mistakes(v, groups) {
			r.errors[Pair{Observer: v.Process, Subject: subject}] += sampleInterval
			right = false
		}
	}
	return right
}

// views calls viewOf for each running node.
func (r *run) views() (views []*view) {
	for _, n := range r.nodes {
		if n.runs(r.now()) {
			views = append(views, r.viewOf(n))
		}
	}
	return views
}

// listedBy returns the processes that n lists.
func (r *run) listedBy(n *node) (listed []*Process) {
	for _, m := range n.list.Members() {
		p := r.latest[listing{m.Name, m.Addr}]
		if p == nil {
			r.t.Fatalf("%v lists %s at %s, where it has never run", n.Process, m.Name, m.Addr)
		}
		listed = append(listed, p)
	}
	return listed
}

// viewOf reads the list of n, and adds it to what n has known.
func (r *run) viewOf(n *node) *view {
	v := &view{Process: n.Process, listed: r.listedBy(n), joins: n.joining.Load()}
	for _, p := range v.listed {
		n.known[listing{p.Name, p.Host.addr().String()}] = p
	}
	for l, p := range n.known {
		if p.Ending == Leaves && !p.runs(r.now()) {
			continue
		}
		v.remembered = append(v.remembered, r.latest[l])
		if !slices.Contains(v.listed, p) {
			v.failed++
		}
	}
	n.peak = max(n.peak, len(v.listed))
	v.peak = n.peak
	return v
}

// mistakes returns the processes about which a list is wrong.
func (r *run) mistakes(v *view, groups map[*Process]*group) (wrong []*Process) {
	for _, p := range v.listed {
		if !p.runs(r.now()) {
			wrong = append(wrong, p)
		}
	}
	separates := !r.Reference && !r.history.Label
	for p, theirs := range groups {
		missed := r.network.connects(v.Host, p.Host) && !slices.Contains(v.listed, p)
		if missed && !(separates && staysApart(groups[v.Process], theirs)) {
			wrong = append(wrong, p)
		}
	}
	return wrong
}

// close ends all processes, and waits until their goroutines have ended.
func (r *run) close() {
	r.network.Close()
	for _, n := range r.nodes {
		select {
		case <-n.ended:
		default:
			close(n.ended)
			_ = n.list.Shutdown() // never fails
		}
	}
	time.Sleep(time.Minute) // longer than any timeout
}

// join joins contacts in turn, until that succeeds or the process ends.
func (n *node) join(contacts []Host) {
	for i := 0; len(contacts) > 0; i++ {
		if _, err := n.list.Join(contacts[i%len(contacts)].addr().String()); err == nil {
			return
		}
		select {
		case <-time.After(joinInterval):
		case <-n.ended:
			return
		}
	}
}

// discover keeps the node joined to its contacts, until the process ends.
func (n *node) discover() {
	var seeds []string
	for _, host := range n.Contacts {
		seeds = append(seeds, host.addr().String())
	}
	_ = discover.Run(context.Background(), ours.List(n.list), discover.Static(seeds...)) // ErrLeft or ErrShutdown
}

// joinEach is discover for the reference: it joins all contacts at the same
// time. Otherwise a silent one would hide short-lived processes from the others.
func (n *node) joinEach() {
	var joins sync.WaitGroup
	for _, host := range n.Contacts {
		joins.Go(func() { n.join([]Host{host}) })
	}
	joins.Wait()
}

// end ends the process.
func (n *node) end() {
	close(n.ended)
	if n.Ending != Leaves {
		n.disconnect()
	}
	go func() {
		if n.Ending == Leaves {
			_ = n.list.Leave(leaveTimeout) // a program exits even if nobody has heard it
		}
		_ = n.list.Shutdown() // never fails
	}()
}

// disconnect closes the sockets of the process, as the kernel does at its end.
func (n *node) disconnect() {
	n.port.Shutdown()
	n.port.CloseStreams()
}
