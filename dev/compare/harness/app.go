package harness

import (
	"errors"
	"fmt"
	"strings"
	"sync"
)

// An App rejects other nodes whose names begin with these prefixes. NotifyAlive
// returns an error for both prefixes, and NotifyMerge only for the second one.
const (
	RejectAlivePrefix = "veto-"
	RejectMergePrefix = RejectAlivePrefix + "merge-"
)

// errRejected is returned for rejected nodes.
var errRejected = errors.New("rejected by the test")

// App is the application of a node. It implements all delegates and records
// their calls as events: texts such as "NotifyUpdate b". A restarted node
// continues to use the same App, like a program that stores its state on disk.
// App is safe for concurrent use.
type App struct {
	Name          string
	RejectsAlive  bool // NotifyAlive returns an error for every node, even for the local one
	RejectsMerges bool // NotifyMerge always returns an error

	mu          sync.Mutex
	meta        string
	log         []string          // events since the last call of TakeLog
	eventCounts map[string]int    // how often each event has occurred
	items       map[string]bool   // application state, which is sent in push/pulls
	received    map[string]int    // how often each message was received
	failedPings map[string]int    // number of failed direct pings to each member
	payloads    map[string]string // payload of the last ack from each member
}

// NewApp returns the application of a node with the given name and metadata.
func NewApp(name, meta string) *App {
	return &App{
		Name: name, meta: meta, eventCounts: make(map[string]int), items: make(map[string]bool),
		received: make(map[string]int), failedPings: make(map[string]int), payloads: make(map[string]string),
	}
}

// record records an event. The arguments are those of fmt.Sprintf.
func (a *App) record(format string, args ...any) {
	event := fmt.Sprintf(format, args...)
	a.mu.Lock()
	defer a.mu.Unlock()
	a.log = append(a.log, event)
	a.eventCounts[event]++
}

// EventCount returns how often an event has occurred. The arguments are those
// of fmt.Sprintf.
func (a *App) EventCount(format string, args ...any) int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.eventCounts[fmt.Sprintf(format, args...)]
}

// TakeLog returns the events since the previous call.
func (a *App) TakeLog() []string {
	a.mu.Lock()
	defer a.mu.Unlock()
	log := a.log
	a.log = nil
	return log
}

// SetMeta sets the result of NodeMeta.
func (a *App) SetMeta(meta string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.meta = meta
}

// TimesReceived returns how often a message was received.
func (a *App) TimesReceived(msg []byte) int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.received[string(msg)]
}

// Put adds items to the application state.
func (a *App) Put(items ...string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, item := range items {
		a.items[item] = true
	}
}

// Forget removes all items from the application state.
func (a *App) Forget() {
	a.mu.Lock()
	defer a.mu.Unlock()
	clear(a.items)
}

// Missing returns the first of the given items that the application state does
// not contain, or an empty string.
func (a *App) Missing(items []string) string {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, item := range items {
		if !a.items[item] {
			return item
		}
	}
	return ""
}

// NodeMeta implements Delegate.NodeMeta.
func (a *App) NodeMeta(int) []byte {
	a.record("NodeMeta")
	a.mu.Lock()
	defer a.mu.Unlock()
	return []byte(a.meta)
}

// NotifyMsg implements Delegate.NotifyMsg. A message "item X" adds the item X
// to the application state.
func (a *App) NotifyMsg(msg []byte) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.received[string(msg)]++
	if item, ok := strings.CutPrefix(string(msg), "item "); ok {
		a.items[item] = true
	}
}

// LocalState implements Delegate.LocalState. It returns the name of the node
// and its items, one per line.
func (a *App) LocalState(join bool) []byte {
	a.record("LocalState join=%v", join)
	a.mu.Lock()
	defer a.mu.Unlock()
	lines := []string{a.Name}
	for item := range a.items {
		lines = append(lines, item)
	}
	return []byte(strings.Join(lines, "\n"))
}

// MergeRemoteState implements Delegate.MergeRemoteState.
func (a *App) MergeRemoteState(state []byte, join bool) {
	from, items, _ := strings.Cut(string(state), "\n")
	a.record("MergeRemoteState %s join=%v", from, join)
	if items != "" {
		a.Put(strings.Split(items, "\n")...)
	}
}

// Joined implements EventDelegate.NotifyJoin.
func (a *App) Joined(p Peer) { a.record("NotifyJoin %s %v", p.Name, p.State) }

// Departed implements EventDelegate.NotifyLeave.
func (a *App) Departed(p Peer) { a.record("NotifyLeave %s %v", p.Name, p.State) }

// Updated implements EventDelegate.NotifyUpdate.
func (a *App) Updated(p Peer) { a.record("NotifyUpdate %s", p.Name) }

// Conflict implements ConflictDelegate.NotifyConflict. The event ends with true
// if the two nodes have different addresses.
func (a *App) Conflict(existing, other Peer) {
	a.record("NotifyConflict %s %v", existing.Name, existing.Addr != other.Addr)
}

// Admit implements AliveDelegate.NotifyAlive.
func (a *App) Admit(p Peer) error {
	a.record("NotifyAlive %s", p.Name)
	if strings.HasPrefix(p.Name, RejectAlivePrefix) && p.Name != a.Name || a.RejectsAlive {
		return errRejected
	}
	return nil
}

// Merge implements MergeDelegate.NotifyMerge.
func (a *App) Merge(peers []Peer) error {
	for _, p := range peers {
		a.record("NotifyMerge %s", p.Name)
		if strings.HasPrefix(p.Name, RejectMergePrefix) {
			return errRejected
		}
	}
	if a.RejectsMerges {
		return errRejected
	}
	return nil
}

// AckPayload implements PingDelegate.AckPayload.
func (a *App) AckPayload() []byte { return []byte("ack of " + a.Name) }

// Pinged implements PingDelegate.NotifyPingComplete.
func (a *App) Pinged(p Peer, payload []byte) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.payloads[p.Name] = string(payload)
}

// Payload returns the payload of the last ack from a member.
func (a *App) Payload(name string) string {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.payloads[name]
}

// Fallback counts a failed direct ping to a member. It is called by
// Config.DisableTcpPingsForNode, which both libraries call after each failed
// direct ping. If Config.DisableTcpPings is set, they do not call it.
func (a *App) Fallback(name string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.failedPings[name]++
}

// FailedPings returns the number of failed direct pings to a member.
func (a *App) FailedPings(name string) int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.failedPings[name]
}
