package manualtest

// This file has the registry of docs/delegates.md, which shows a part of it.

import (
	"encoding/json"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/memberlist/memberlist"
)

type record struct {
	Member, Started string // the process that owns it
	Key             string
	Version         int
	Value           []byte // nil withdraws it
}

func (r record) id() string { return fmt.Sprintf("%q %s %s", r.Member, r.Started, r.Key) }

type registry struct {
	name, started string
	list          atomic.Pointer[memberlist.Memberlist]
	outbox        memberlist.Outbox

	mu      sync.Mutex
	records map[string]record
}

func newRegistry(conf *memberlist.Config) (*registry, error) {
	g := &registry{name: conf.Name, started: fmt.Sprint(time.Now().UnixNano()), records: map[string]record{}}
	conf.Delegate, conf.Events, conf.Outbox = g, g, &g.outbox
	list, err := memberlist.Create(conf)
	g.list.Store(list)
	return g, err
}

func (g *registry) register(key string, value []byte) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.put(record{Member: g.name, Started: g.started, Key: key, Value: value})
}

func (g *registry) put(r record) error {
	r.Version = g.records[r.id()].Version + 1
	msg, _ := json.Marshal(r)
	if err := g.outbox.Put(r.id(), msg); err != nil {
		return err
	}
	g.records[r.id()] = r
	return nil
}

// visible returns the records of the processes that are members. A lookup must skip
// the withdrawn ones, which only LocalState needs.
func (g *registry) visible() (records []record) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, r := range g.records {
		m, ok := g.list.Load().Member(r.Member) // a nil list has no members
		if ok && string(m.Meta) == r.Started {
			records = append(records, r)
		}
	}
	return records
}

// NotifyMsg also stores hidden records: their member may be listed a moment later.
func (g *registry) NotifyMsg(msg []byte) {
	var r record
	if json.Unmarshal(msg, &r) != nil {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if r.Version > g.records[r.id()].Version {
		g.records[r.id()] = r
		g.outbox.Forward(r.id(), msg)
	}
}

func (g *registry) MergeRemoteState(state []byte, join bool) {
	var msgs []json.RawMessage
	if json.Unmarshal(state, &msgs) == nil {
		for _, msg := range msgs {
			g.NotifyMsg(msg)
		}
	}
}

func (g *registry) LocalState(join bool) []byte {
	state, _ := json.Marshal(g.visible())
	return state
}

// NotifyUpdate renews this process's records when it is back from the dead. Members
// that have joined meanwhile lack them, because they were hidden.
func (g *registry) NotifyUpdate(n *memberlist.Node) {
	if n.Name != g.name {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, r := range g.records {
		if r.Member == g.name && r.Started == g.started {
			_ = g.put(r) // after an error, a push/pull brings it
		}
	}
}

func (g *registry) NotifyJoin(n *memberlist.Node)   { g.NotifyUpdate(n) }
func (g *registry) NotifyLeave(*memberlist.Node)    {}
func (g *registry) NodeMeta(int) []byte             { return []byte(g.started) }
func (g *registry) GetBroadcasts(int, int) [][]byte { return nil }
