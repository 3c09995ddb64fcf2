package history

import (
	"fmt"
	"io"
	"log"
	"net"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/memberlist/memberlist/compare/adapter/ours"
	"github.com/memberlist/memberlist/compare/adapter/reference"
	"github.com/memberlist/memberlist/compare/harness"
	"github.com/memberlist/memberlist/internal/memnet"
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
	Reference bool              // all processes run the reference
	Enough    func(Errors) bool // if not nil, ends the run early by returning true
	Hook      *harness.Hook     // if not nil, the delegates of all nodes
	Log       io.Writer         // if not nil, gets the events and the logs of all nodes
}

// Play runs the history in virtual time.
func (h *History) Play(t *testing.T, o Options) (errors Errors) {
	synctest.Test(t, func(t *testing.T) {
		r := &run{
			Options: o, t: t, history: h, network: newNetwork(h), began: time.Now(),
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
}

// A listing is what a member list says about a process.
type listing struct{ name, addr string }

// A node is a process that has started.
type node struct {
	*Process
	list  harness.Node
	port  *memnet.Node
	ended chan struct{}
}

func (r *run) now() time.Duration { return time.Since(r.began) }

// play carries out the events, and checks the member lists in between.
func (r *run) play(events []event) {
	last := events[len(events)-1].at
	lastWrong := last
	for at := sampleInterval; at < min(lastWrong+calmTime, last+aftermath); at += sampleInterval {
		for ; len(events) > 0 && events[0].at <= at; events = events[1:] {
			time.Sleep(events[0].at - r.now())
			r.carryOut(events[0])
		}
		time.Sleep(at - r.now())
		synctest.Wait()
		if r.sample() {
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
		r.nodes[r.nodeOn(p.Host)].end()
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
	n := &node{Process: p, ended: make(chan struct{})}
	create := ours.NewInMemory
	if r.Reference || p.Reference {
		create = reference.NewInMemory
	}
	var err error
	n.list, err = create(r.settings(p), func(receive harness.Receive) *memnet.Node {
		n.port = r.network.Attach(p.Host.String(), net.UDPAddrFromAddrPort(p.Host.addr()), receive)
		return n.port
	})
	if err != nil {
		r.t.Fatalf("start %v: %v", p, err)
	}
	r.nodes = append(r.nodes, n)
	r.latest[listing{p.Name, p.Host.addr().String()}] = p
	go n.join()
}

// settings returns the defaults of both libraries, except for compression. It
// changes no decision, and takes most of the CPU time of the reference.
func (r *run) settings(p *Process) harness.Settings {
	addr := p.Host.addr()
	s := harness.Settings{
		Name: p.Name, Bind: addr.Addr().String(), Port: int(addr.Port()), Timers: harness.LANTimers(),
		VerifyIncoming: true, VerifyOutgoing: true, Protocol: 2, PacketSize: 1400, Hook: r.Hook,
	}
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

// sample checks all member lists, and reports whether they are right.
func (r *run) sample() (right bool) {
	right = true
	for _, n := range r.nodes {
		if n.runs(r.now()) && !r.network.paused[n.Host] {
			for _, subject := range r.mistakes(n) {
				r.errors[Pair{n.Process, subject}] += sampleInterval
				right = false
			}
		}
	}
	return right
}

// mistakes returns the processes about which the list of n is wrong.
func (r *run) mistakes(n *node) (wrong []*Process) {
	var listed []*Process
	for _, m := range n.list.Members() {
		p := r.latest[listing{m.Name, m.Addr}]
		if p == nil {
			r.t.Fatalf("%v lists %s at %s, where it has never run", n.Process, m.Name, m.Addr)
		}
		if listed = append(listed, p); !p.runs(r.now()) {
			wrong = append(wrong, p)
		}
	}
	for _, o := range r.nodes {
		if o.runs(r.now()) && r.network.connects(n.Host, o.Host) && !slices.Contains(listed, o.Process) {
			wrong = append(wrong, o.Process)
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

// join joins the contacts in turn, until that succeeds or the process ends.
func (n *node) join() {
	for i := 0; len(n.Contacts) > 0; i++ {
		if _, err := n.list.Join(n.Contacts[i%len(n.Contacts)].addr().String()); err == nil {
			return
		}
		select {
		case <-time.After(joinInterval):
		case <-n.ended:
			return
		}
	}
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
