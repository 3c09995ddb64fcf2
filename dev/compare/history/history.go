// Package history plays random histories of a cluster with both libraries, in
// virtual time, and measures how long the member lists are wrong.
//
// Random returns a History, which depends only on a seed. Play runs it with
// the default timers of the libraries, and measures the Errors of each pair of
// processes.
package history

import (
	"cmp"
	"fmt"
	"math"
	"net/netip"
	"slices"
	"strings"
	"time"
)

// Never is the end of what does not end.
const Never = time.Duration(math.MaxInt64)

// History is what happens to a cluster. Its times count from the start of the
// first process.
type History struct {
	Seed      uint64
	Key       bool    // the cluster is encrypted
	Label     bool    // the cluster has a label
	Mixed     bool    // some processes run the reference; see Process.Reference
	Loss      float64 // fraction of all datagrams that are lost
	Defect    Defect
	Transport *Transport // nil means UDP
	Processes []*Process
	Outages   []Outage

	// Discovery makes the processes of this library pass their contacts to
	// discover.Run, and those of the reference join each of them.
	Discovery bool
	// LastBroadcasts makes each process queue a broadcast just before Leave.
	LastBroadcasts bool
}

// Host is a machine with one address. It runs one process at a time.
type Host int

// String returns the name of the host in the in-memory network.
func (h Host) String() string { return fmt.Sprint("host", int(h)) }

// addr returns the address of the processes of the host.
func (h Host) addr() netip.AddrPort {
	return netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 0, byte(h >> 8), byte(h)}), 7946)
}

// hostAt is the inverse of Host.addr.
func hostAt(addr netip.AddrPort) Host {
	ip := addr.Addr().As4()
	return Host(ip[2])<<8 | Host(ip[3])
}

// Process is a node from its start to its end.
type Process struct {
	Name       string
	Host       Host
	Start, End time.Duration
	Ending     Ending
	Contacts   []Host // it tries them in turn until a Join succeeds
	Reference  bool   // it runs the reference, even if the others run this library
}

// runs reports whether the process runs at the given time.
func (p *Process) runs(at time.Duration) bool { return p.Start <= at && at < p.End }

// String identifies the process.
func (p *Process) String() string { return fmt.Sprintf("%s@%v (since %v)", p.Name, p.Host, p.Start) }

// Ending is the way in which a process ends.
type Ending string

// The endings.
const (
	Leaves    Ending = "leaves"
	Killed    Ending = "is killed"      // its host refuses connections
	HostFails Ending = "loses its host" // the host is silent until its next process starts
)

// Outage separates some hosts from all others for a while.
type Outage struct {
	Hosts      []Host
	Start, End time.Duration
	Pause      bool // their processes are stopped, and their traffic is held back; see memnet.Network.Pause
}

// RestartsInPause reports whether the predecessor of p leaves, and p starts, while
// another host is paused.
func (h *History) RestartsInPause(p *Process) bool {
	return slices.ContainsFunc(h.Outages, func(o Outage) bool {
		leavesBefore := func(old *Process) bool {
			return old.Name == p.Name && old.Host == p.Host && old.Ending == Leaves && o.Start <= old.End && old.End <= p.Start
		}
		return o.Pause && !slices.Contains(o.Hosts, p.Host) && p.Start < o.End && slices.ContainsFunc(h.Processes, leavesBefore)
	})
}

// Defect is a permanent oddity of the network of one host.
type Defect struct {
	Kind       DefectKind // "" if there is none
	Host, Peer Host       // Peer is the other end of a BrokenLink
}

// DefectKind is the kind of a Defect.
type DefectKind string

// The kinds of defects.
const (
	NoUDPIn    DefectKind = "receives no UDP"
	NoUDP      DefectKind = "neither sends nor receives UDP"
	Far        DefectKind = "is 600 ms away"
	BrokenLink DefectKind = "has no route to one host"
)

// An event is a change of the history at one moment.
type event struct {
	at      time.Duration
	text    string
	process *Process // that starts or ends; nil for an outage
}

// events returns the events in order.
func (h *History) events() (all []event) {
	for _, p := range h.Processes {
		library := ""
		if p.Reference {
			library = " with the reference"
		}
		all = append(all, event{p.Start, fmt.Sprintf("%s@%v starts%s and joins %v", p.Name, p.Host, library, p.Contacts), p})
		if p.End != Never {
			all = append(all, event{p.End, fmt.Sprintf("%s@%v %s", p.Name, p.Host, p.Ending), p})
		}
	}
	for _, o := range h.Outages {
		what := "cut"
		if o.Pause {
			what = "pause"
		}
		all = append(all,
			event{at: o.Start, text: fmt.Sprintf("%s of %v begins", what, o.Hosts)},
			event{at: o.End, text: fmt.Sprintf("%s of %v ends", what, o.Hosts)})
	}
	slices.SortStableFunc(all, func(a, b event) int { return cmp.Compare(a.at, b.at) })
	return all
}

// String returns the settings, and one line for each event.
func (h *History) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "history %d: key %v, label %v, loss %v, discovery %v, last broadcasts %v\n",
		h.Seed, h.Key, h.Label, h.Loss, h.Discovery, h.LastBroadcasts)
	if h.Transport != nil {
		fmt.Fprintln(&b, h.Transport)
	}
	switch d := h.Defect; d.Kind {
	case "":
	case BrokenLink:
		fmt.Fprintf(&b, "%v %s: %v\n", d.Host, d.Kind, d.Peer)
	default:
		fmt.Fprintf(&b, "%v %s\n", d.Host, d.Kind)
	}
	for _, e := range h.events() {
		fmt.Fprintf(&b, "%8.3fs %s\n", e.at.Seconds(), e.text)
	}
	return b.String()
}
