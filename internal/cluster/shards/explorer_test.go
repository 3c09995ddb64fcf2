package shards

// This file enumerates all that a few Machines can do. What is enumerated, and
// what must hold, is in exhaustive_test.go.

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"
)

// maxProcesses is enough for three members, of which one restarts.
const maxProcesses = 4

// state is the whole system at one moment. Its parts are unique, so equal
// states are ==.
type state struct {
	processes [maxProcesses]*snapshot // nil unless the process lives
	network   *network

	// knows[i][j] is the number of phases of process j that i has heard of.
	// knows[j][j] is the true number.
	knows [maxProcesses][maxProcesses]uint8
	// removed[i][j] means that i has declared j dead, although it may live.
	removed [maxProcesses][maxProcesses]bool

	// Writes are numbered from 1.
	has     [maxProcesses]uint8 // the latest write that each process has
	fetches [maxProcesses]uint8 // the latest write that its fetch brings
	isStale bool                // a shard has started without a write that was within reach

	waits, removals, writes uint8 // so far
}

// snapshot is one state of a process. A Machine cannot be copied, so it is
// rebuilt from the inputs that have led to this state.
type snapshot struct {
	process  int
	previous *snapshot // nil for a new machine
	input    input     // that led from previous to this state

	// What the functions of shards do, according to the outputs of the machine.
	running, canceled Set
	unconfirmedSince  time.Duration // when the lease for the running ones ended, or 0

	transfers map[string]sending // in progress, by receiver
	fetch     uint64             // in progress, or 0

	// The machine has not settled, and waits for these times to pass.
	waitsAfterStart, waitsAfterRun bool

	next  map[input]transition // known results
	spare *Machine             // in this state, left over from a transition; or nil
}

// sending is a Transfer, and the latest write that it brings.
type sending struct {
	Transfer
	has uint8
}

// transition is the result of an input.
type transition struct {
	to              *snapshot
	sent            []*packet
	starts, fetches bool
}

// input is a call of a method of a Machine.
type input struct {
	method   inputMethod
	now      time.Duration
	has      uint8               // the latest write in the maps of the process
	transfer Transfer            // for Transferred
	ref      uint64              // for Fetched
	packet   *packet             // for Receive
	lists    [maxProcesses]phase // for SetMembers
	shard    int                 // for Ended
}

type inputMethod uint8

const (
	callStart inputMethod = iota
	callSetMembers
	callReceive
	callTick
	callEnded
	callClose
	callTransferred
	callFetched
	skipSettleTime // as if SettleIntervals had passed since the start of the process
	skipKnownTime  // the same since it has called Run
)

// packet is a message that has been sent.
type packet struct {
	id int
	Envelope
}

// network is the set of all packets that have been sent. None is ever removed,
// and none need arrive. So each can be lost, late, overtaken and duplicated.
type network struct {
	packets []*packet // sorted by id
	with    map[*packet]*network
}

// explorer keeps the parts of states unique.
type explorer struct {
	*setup
	weaken weakening
	has    uint8 // of the current input

	snapshots map[string]*snapshot
	packets   map[string]*packet
	networks  map[string]*network
}

// weakening breaks a part of the rule. It is called before each input, with an
// empty message unless that is Receive.
type weakening func(m *Machine, msg *Message)

func newExplorer(s *setup, weaken weakening) *explorer {
	return &explorer{s, weaken, 0, make(map[string]*snapshot), make(map[string]*packet), make(map[string]*network)}
}

// call passes an input to a machine.
func (e *explorer) call(m *Machine, in input) *Output {
	t, msg := Time{Now: in.now}, Message{}
	if in.packet != nil {
		msg = in.packet.Message
		msg.Tries = nil // they only delay starts, but would make each Ask an action
	}
	e.has = in.has
	if e.weaken != nil {
		e.weaken(m, &msg)
	}
	switch in.method {
	case callStart:
		return m.Start(t)
	case callSetMembers:
		return m.SetMembers(t, e.members(in.lists))
	case callReceive:
		return m.Receive(t, &msg)
	case callEnded:
		return m.Ended(t, SetOf(in.shard))
	case callClose:
		return m.Close(t)
	case callTransferred:
		return m.Transferred(t, in.transfer, false)
	case callFetched:
		return m.Fetched(t, in.ref)
	case skipSettleTime:
		return m.Postpone(t, 0)
	case skipKnownTime:
		m.newcomer.knownAt = 0
	}
	return m.Tick(t)
}

// machine returns a machine in the state of a snapshot, for the caller to change.
func (e *explorer) machine(s *snapshot) *Machine {
	if m := s.spare; m != nil {
		s.spare = nil
		return m
	}
	if s.previous == nil {
		return New(Time{Now: s.input.now}, e.options(s.process))
	}
	m := e.machine(s.previous)
	e.call(m, s.input)
	return m
}

// transition returns the result of an input.
func (e *explorer) transition(from *snapshot, in input) transition {
	if known, ok := from.next[in]; ok {
		return known
	}
	m := e.machine(from)
	out := e.call(m, in)
	to := &snapshot{process: from.process, previous: from, input: in, running: from.running, canceled: from.canceled,
		transfers: maps.Clone(from.transfers), fetch: from.fetch}
	to.follow(in, out)
	if !to.running.Empty() && !m.lease.isConfirmed(in.now) {
		to.unconfirmedSince = m.lease.until
	}
	to.waitsAfterStart = !m.settled && m.newcomer.foundAt > in.now
	to.waitsAfterRun = !m.settled && m.newcomer.knownAt > in.now
	var sent []*packet
	for _, envelope := range out.Messages {
		sent = append(sent, unique(e.packets, describe(envelope), &packet{len(e.packets), envelope}))
	}
	starts, fetches := len(out.Starts) > 0, out.Fetch != 0
	m.out = Output{}
	to = unique(e.snapshots, describe(m, to.running, to.canceled, to.unconfirmedSince, to.transfers, to.fetch), to)
	to.spare = m
	if from.next == nil {
		from.next = make(map[input]transition)
	}
	from.next[in] = transition{to, sent, starts, fetches}
	return from.next[in]
}

// follow starts, cancels and ends the functions of shards.
func (s *snapshot) follow(in input, out *Output) {
	if in.method == callEnded {
		s.running = s.running.minus(SetOf(in.shard))
		s.canceled = s.canceled.minus(SetOf(in.shard))
	}
	s.followMaps(in, out)
	for _, end := range out.Ends {
		s.canceled = s.canceled.Union(end.Shards)
	}
	for _, start := range out.Starts {
		s.running = s.running.Union(SetOf(start.Shard))
	}
}

// followMaps begins and ends transfers and fetches.
func (s *snapshot) followMaps(in input, out *Output) {
	delete(s.transfers, in.transfer.To)
	for _, tr := range out.Transfers {
		if s.transfers == nil {
			s.transfers = make(map[string]sending)
		}
		s.transfers[tr.To] = sending{tr, in.has}
	}
	if in.method == callFetched || out.Fetch != 0 {
		s.fetch = out.Fetch
	}
}

// add returns a network with a further packet.
func (e *explorer) add(n *network, p *packet) *network {
	if known := n.with[p]; known != nil {
		return known
	}
	i, found := slices.BinarySearchFunc(n.packets, p, func(a, b *packet) int { return a.id - b.id })
	if found {
		return n
	}
	packets := slices.Insert(slices.Clone(n.packets), i, p)
	var key []byte
	for _, p := range packets {
		key = strconv.AppendInt(append(key, ' '), int64(p.id), 36)
	}
	if n.with == nil {
		n.with = make(map[*packet]*network)
	}
	n.with[p] = unique(e.networks, string(key), &network{packets: packets})
	return n.with[p]
}

// unique returns the value with a key. If there is none, it is value.
func unique[T any](known map[string]*T, key string, value *T) *T {
	if known[key] == nil {
		known[key] = value
	}
	return known[key]
}

// describe returns a text that is equal for values that are deeply equal. It
// reads all fields, so that a new one of Machine cannot be forgotten here.
func describe(values ...any) string { return string(appendValue(nil, reflect.ValueOf(values))) }

func appendValue(b []byte, v reflect.Value) []byte {
	switch kind := v.Kind(); {
	case v.CanInt():
		b = strconv.AppendInt(b, v.Int(), 36)
	case v.CanUint():
		b = strconv.AppendUint(b, v.Uint(), 36)
	case kind == reflect.Bool:
		b = strconv.AppendBool(b, v.Bool())
	case kind == reflect.Func: // it has no state
	case kind == reflect.String:
		b = append(b, v.String()...)
	case kind == reflect.Pointer || kind == reflect.Interface:
		if !v.IsNil() {
			b = appendValue(b, v.Elem())
		}
	case kind == reflect.Struct:
		for i := range v.NumField() {
			b = appendValue(b, v.Field(i))
		}
	case kind == reflect.Slice:
		for i := range v.Len() {
			b = appendValue(b, v.Index(i))
		}
	case kind == reflect.Map:
		var entries []string
		for entry := v.MapRange(); entry.Next(); {
			entries = append(entries, string(appendValue(appendValue(nil, entry.Key()), entry.Value())))
		}
		slices.Sort(entries)
		b = append(b, strings.Join(entries, "")...)
	default:
		panic(fmt.Sprint("cannot describe a ", kind))
	}
	return append(b, ';')
}

// result is what a search has found.
type result struct {
	states int
	moved  bool     // in one of them, the shard runs on the process setup.goal
	fault  string   // what is wrong in one of them, or ""
	way    []action // a shortest way to that state
}

// search visits all states that are up to depth actions away, nearest first.
func (e *explorer) search(depth int) (r result) {
	type arrival struct {
		state
		from int // index of the previous state
		by   action
	}
	queue := []arrival{{state: e.initial()}}
	seen := map[state]bool{queue[0].state: true}
	var actions []action
	for i := 0; depth > 0; depth-- {
		for end := len(queue); i < end; i++ {
			actions = e.appendActions(actions[:0], &queue[i].state)
			for _, a := range actions {
				next := e.perform(queue[i].state, a)
				if next == queue[i].state {
					continue
				}
				e.answerAll(&next)
				if seen[next] {
					continue
				}
				seen[next] = true
				queue = append(queue, arrival{next, i, a})
				r.states++
				r.moved = r.moved || next.processes[e.goal] != nil && !next.processes[e.goal].running.Empty()
				r.fault = next.fault()
				if r.fault != "" {
					for j := len(queue) - 1; j > 0; j = queue[j].from {
						r.way = slices.Insert(r.way, 0, queue[j].by)
					}
					return r
				}
			}
		}
	}
	return r
}

// The ways in which a state can break the rules.
const (
	runsTwice  = "the shard runs twice"
	lacksState = "the shard starts without its state"
)

// fault returns how a state breaks the rules, or "".
func (s *state) fault() string {
	switch {
	case s.runsTwice():
		return runsTwice
	case s.isStale:
		return lacksState
	}
	return ""
}

// runsTwice reports whether the function of a shard runs in two processes.
func (s *state) runsTwice() bool {
	var running Set
	for _, p := range s.processes {
		if p != nil {
			if !running.intersect(p.running).Empty() {
				return true
			}
			running = running.Union(p.running)
		}
	}
	return false
}
